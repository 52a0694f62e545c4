package main

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"math"
	"math/bits"
	"math/rand/v2"
	"time"
)

var opened = time.Now()

// orderInterval returns the average time between two orders. The shop gets quiet after an hour,
// because the backup keeps about a day of all writes, and a forgotten demo must not fill the disk.
func orderInterval() time.Duration {
	if time.Since(opened) > time.Hour {
		return 10 * time.Second
	}
	return time.Second
}

// The stores in which orders are placed.
const (
	storeWeb    = "web"
	storeOutlet = "outlet"
)

type order struct {
	ID       string `json:"id"`
	Customer string `json:"customer"`
	Email    string `json:"email"`
	Store    string `json:"store"`
	Item     string `json:"item"`
	Quantity int    `json:"quantity"`
	Cents    int    `json:"cents"`
	Currency string `json:"currency"`
}

var (
	customers = []string{"ann", "bob", "chen", "dara", "emil", "fatima", "goran", "hana", "ivo", "june", "kofi", "lena"}
	catalogue = []struct {
		item  string
		cents int
	}{{"beans", 1400}, {"filters", 450}, {"grinder", 8900}, {"kettle", 4500}, {"mug", 900}, {"scale", 2900}}
)

// orders yields orders as customers place them, until ctx ends. Every caller gets the same ones,
// so a search for an id finds its messages in all protocols.
func orders(ctx context.Context) iter.Seq[order] {
	return func(yield func(order) bool) {
		for n := uint64(1); yield(newOrder(n)); n++ {
			wave := 1 - math.Sin(float64(n)/15)/2 // gives the charts a shape
			if !pause(ctx, time.Duration(wave*float64(orderInterval()))) {
				return
			}
		}
	}
}

func newOrder(n uint64) order {
	random := rand.New(rand.NewPCG(n, n))
	customer, product, quantity := customers[random.IntN(len(customers))], catalogue[random.IntN(len(catalogue))], 1+random.IntN(3)
	o := order{
		ID: fmt.Sprint("A-", 1000+n), Customer: customer, Email: customer + "@example.com", Store: storeWeb,
		Item: product.item, Quantity: quantity, Cents: quantity * product.cents, Currency: "EUR",
	}
	// The orders 1, 2, 4, 8, … and 3, 6, 12, … are faulty. There are dead letters at once, and still
	// only a few after a day.
	switch {
	case bits.OnesCount64(n) == 1:
		o.Currency = "euro"
	case n%3 == 0 && bits.OnesCount64(n/3) == 1:
		o.Email = customer + ".example.com"
	case n%5 == 0:
		o.Store = storeOutlet
	}
	return o
}

// toJSON encodes a value that has only strings and numbers, which cannot fail.
func toJSON(value any) []byte {
	text, _ := json.Marshal(value)
	return text
}
