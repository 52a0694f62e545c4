package nexmark

import (
	"math"
	"math/rand/v2"
	"strconv"
	"time"
)

// kind is a kind of event. Each kind has its own topic.
type kind int

const (
	persons kind = iota
	auctions
	bids
	kinds
)

func (k kind) String() string { return [...]string{"persons", "auctions", "bids"}[k] }

// Of each 50 events, the first is a person, the next three are auctions, and the rest are bids.
const (
	cycle            = 50
	auctionsPerCycle = 3
)

// Events refer to the latest persons and auctions. Of each hotEvery, the first is especially popular.
const (
	activePersons  = 1000
	activeAuctions = 100
	hotEvery       = 100
)

// event is a record. Its key is the id of a person or an auction; a bid has the id of its auction.
type event struct {
	kind      kind
	key, time int64
	value     []byte
}

// generator creates a series of events, one per millisecond of event time. No two events have the
// same time, so the time decides every tie in a ranking. Texts have no commas or quotes.
type generator struct {
	random         *rand.Rand
	start, firstID int64
	n              int64 // events so far
	json           []byte
}

// newGenerator returns a generator whose events depend only on its arguments.
func newGenerator(start time.Time, firstID int64) *generator {
	return &generator{random: rand.New(rand.NewPCG(seed, uint64(firstID))), start: start.UnixMilli(), firstID: firstID}
}

const seed = 2002

// now returns the time of the next event.
func (g *generator) now() int64 { return g.start + g.n }

// next returns the next event of the kinds that a query reads. The caller owns its value.
func (g *generator) next(wanted [kinds]bool) event {
	for ; ; g.n++ {
		e := event{kind: bids, time: g.now()}
		if place := g.n % cycle; place == 0 {
			e.kind = persons
		} else if place <= auctionsPerCycle {
			e.kind = auctions
		}
		if !wanted[e.kind] {
			continue
		}
		g.json = g.json[:0]
		switch e.kind {
		case persons:
			e.key = g.person()
		case auctions:
			e.key = g.auction()
		default:
			e.key = g.bid()
		}
		g.json[0] = '{'
		e.value = append(append(make([]byte, 0, len(g.json)+1), g.json...), '}')
		g.n++
		return e
	}
}

func (g *generator) person() (id int64) {
	id = g.firstID + g.n/cycle
	g.number("id", id)
	g.text("name", g.letters(5)+" "+g.letters(7))
	g.text("emailAddress", g.letters(7)+"@"+g.letters(5)+".example")
	g.text("creditCard", strconv.FormatInt(1e15+g.random.Int64N(9e15), 10))
	g.text("city", g.oneOf("Phoenix", "Los Angeles", "San Francisco", "Boise", "Portland", "Bend", "Redmond", "Seattle", "Kent", "Cheyenne"))
	g.text("state", g.oneOf("AZ", "CA", "ID", "OR", "WA", "WY"))
	g.number("dateTime", g.now())
	g.text("extra", g.letters(100))
	return id
}

func (g *generator) auction() (id int64) {
	id = g.firstID + g.n/cycle*auctionsPerCycle + g.n%cycle - 1
	price := g.price()
	g.number("id", id)
	g.text("itemName", g.letters(20))
	g.text("description", g.letters(100))
	g.number("initialBid", price)
	g.number("reserve", price+g.price())
	g.number("dateTime", g.now())
	g.number("expires", g.now()+1+g.random.Int64N(4000))
	g.number("seller", g.pick(g.n/cycle, activePersons, 4))
	g.number("category", 10+g.random.Int64N(5))
	g.text("extra", g.letters(200))
	return id
}

func (g *generator) bid() (auction int64) {
	auction = g.pick((g.n/cycle+1)*auctionsPerCycle-1, activeAuctions, 2)
	channel := g.oneOf("Apple", "Google", "Facebook", "Baidu")
	url := "https://shop.example/" + g.letters(5) + "/" + g.letters(5) + "/" + g.letters(5) + "/item.htm?query=1"
	if g.random.IntN(2) == 0 {
		number := strconv.Itoa(g.random.IntN(10_000))
		channel = "channel-" + number
		if g.random.IntN(10) > 0 {
			url += "&channel_id=" + number
		}
	}
	g.number("auction", auction)
	g.number("bidder", g.pick(g.n/cycle, activePersons, 4))
	g.number("price", g.price())
	g.text("channel", channel)
	g.text("url", url)
	g.number("dateTime", g.now())
	g.text("extra", g.letters(54))
	return auction
}

// pick returns the id of a person or an auction, given the number of the latest one. One in
// coldOneIn picks is any of the active ones; all others are the popular one.
func (g *generator) pick(latest, active int64, coldOneIn int) int64 {
	if g.random.IntN(coldOneIn) > 0 {
		return g.firstID + latest - latest%hotEvery
	}
	return g.firstID + latest - g.random.Int64N(min(active, latest+1))
}

// price returns 100 to 100,000,000 cents, evenly on a logarithmic scale.
func (g *generator) price() int64 { return int64(100 * math.Exp(g.random.Float64()*6*math.Ln10)) }

func (g *generator) oneOf(texts ...string) string { return texts[g.random.IntN(len(texts))] }

func (g *generator) letters(n int) string {
	text := make([]byte, n)
	var bits uint64
	for i := range text {
		if i%12 == 0 {
			bits = g.random.Uint64()
		}
		text[i], bits = 'a'+byte(bits%26), bits/26
	}
	return string(text)
}

func (g *generator) field(name string) {
	g.json = append(append(append(g.json, `,"`...), name...), `":`...)
}

func (g *generator) number(name string, v int64) {
	g.field(name)
	g.json = strconv.AppendInt(g.json, v, 10)
}

func (g *generator) text(name, v string) {
	g.field(name)
	g.json = append(append(append(g.json, '"'), v...), '"')
}

// sideKeys is the number of rows in the side input of q13, whose keys count from 0.
const sideKeys = 10_000

func sideLabel(key int64) string { return "label-" + strconv.FormatInt(key, 10) }
