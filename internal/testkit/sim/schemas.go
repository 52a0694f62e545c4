package sim

import (
	"crypto/sha256"
	"fmt"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/subject"
)

// registrar registers and deletes schemas at random nodes, with several requests in flight. It
// checks that an id never names two schemas, at any node and at any time, and that every node
// finds an acknowledged id after a read barrier.
type registrar struct {
	w *world
	// r.texts holds the schema text that each id was first seen with.
	texts map[int32]string
	// r.kept holds the acknowledged schema ids of the subjects that are never deleted.
	kept   []int32
	sent   int
	ending bool
}

// passingSubject is the only subject that is deleted.
const passingSubject = "passing"

func newRegistrar(w *world) *registrar { return &registrar{w: w, texts: map[int32]string{}} }

func (r *registrar) begin()       { r.w.every(400*time.Millisecond, r.tick) }
func (r *registrar) finish()      { r.ending = true }
func (r *registrar) busy() string { return "" }

func (r *registrar) tick() {
	if r.ending {
		return
	}
	switch r.w.clients.IntN(4) {
	case 0:
		r.register(fmt.Sprint("kept-", r.w.clients.IntN(3)))
		r.register(fmt.Sprint("kept-", r.w.clients.IntN(3)))
	case 1:
		r.register(passingSubject)
	case 2:
		r.delete(false)
	case 3:
		if len(r.kept) > 0 {
			r.find(r.kept[r.w.clients.IntN(len(r.kept))])
		}
	}
}

// change proposes a change at a random node, based on that node's revision of the subject, and
// calls done if it succeeds.
func (r *registrar) change(name subject.Name, change subject.Change, done func(subject.Result)) {
	w := r.w
	w.ask(w.servingNode(), 8*time.Second, func(b *broker.Broker, reply func(func())) {
		read := subject.Read{Name: name, Revision: b.Registry.Tenant("").Local().Subject(name).Revision}
		b.Metadata.ChangeSchemas(nil, &subject.Command{Name: name, Reads: []subject.Read{read}, Change: change},
			func(result subject.Result, err error) {
				reply(func() {
					w.note("registrar: %T of %s: %v, %v", change, name, result.Versions, err)
					if err == nil {
						done(result)
					}
				})
			})
	}, func() {})
}

func (r *registrar) register(name string) {
	r.sent++
	text := fmt.Sprint("schema ", r.sent)
	sum := sha256.Sum256([]byte(text))
	content := &subject.Content{Compressed: text, Hash: sum, GUID: subject.GUID(sum[:16])}
	r.change(subject.Name{Subject: name}, &subject.Register{Content: content}, func(result subject.Result) {
		r.w.cover.Schemas++
		r.see(result.Schema.ID, text)
		if name != passingSubject {
			r.kept = append(r.kept, result.Schema.ID)
			r.find(result.Schema.ID)
		}
	})
}

// delete soft-deletes the subject named by passingSubject, and then deletes it permanently.
func (r *registrar) delete(permanent bool) {
	r.change(subject.Name{Subject: passingSubject}, &subject.Delete{Permanent: permanent}, func(subject.Result) {
		if !permanent {
			r.delete(true)
		}
	})
}

// find asks a random node for an id that must exist.
func (r *registrar) find(id int32) {
	w, n := r.w, r.w.servingNode()
	w.ask(n, 8*time.Second, func(b *broker.Broker, reply func(func())) {
		b.ReadBarrier(record.MetadataShard, func(err error) {
			view := b.Registry.Tenant("").Local()
			reply(func() {
				if err == nil {
					r.inspect(n, view, id)
				}
			})
		})
	}, func() {})
}

// inspect checks all schemas of a node, which must include the given ids.
func (r *registrar) inspect(n *node, view *subject.Registry, ids ...int32) {
	for _, id := range ids {
		if view.Schema(subject.SchemaID{ID: id}) == nil {
			r.w.fail("node %d does not find schema %d, which was acknowledged", n.id, id)
		}
	}
	for _, s := range view.Subjects(subject.Name{}) {
		for _, v := range s.Versions {
			r.see(v.ID, view.SchemaOf(s.Name, v).Compressed)
		}
	}
}

func (r *registrar) see(id int32, text string) {
	if first, seen := r.texts[id]; seen && first != text {
		r.w.fail("id %d names two schemas: %q and %q", id, first, text)
	}
	r.texts[id] = text
}

// verify checks every node at the end of a run.
func (r *registrar) verify() {
	r.w.alive(func(n *node) { r.inspect(n, n.broker.Registry.Tenant("").Local(), r.kept...) })
}

// registerSchemas runs a registrar while the metadata group's leader is paused again and again.
func (w *world) registerSchemas() {
	r := newRegistrar(w)
	w.actors = append(w.actors, r)
	r.begin()
	w.every(12*time.Second, func() {
		if n := w.leader(record.MetadataShard); n != nil && !w.healed {
			n.pause()
			w.after(6*time.Second, n.resume)
		}
	})
	w.after(w.o.Safety, func() {
		if len(r.kept) < 10 {
			w.fail("only %d schemas were registered", len(r.kept))
		}
	})
}
