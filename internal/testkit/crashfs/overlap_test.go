package crashfs

import (
	"math/rand/v2"
	"testing"
)

func TestOverlappingRefusesUndefinedWrites(t *testing.T) {
	o := NewOverlapping(Direct{FS: New()}, rand.New(rand.NewPCG(1, 1)))
	f, err := o.OpenDirect("/file", "test")
	if err != nil {
		t.Fatal(err)
	}
	results := map[string]error{}
	start := func(name string, page, pages int) []byte {
		p := alignedCopy(make([]byte, pages*directPage))
		o.Start(f, p, int64(page*directPage), func(err error) { results[name] = err })
		return p
	}
	start("first", 0, 2)
	start("sharing a page", 1, 2)
	start("changed", 2, 1)[0] = 1
	start("adjacent", 3, 1)
	for len(results) < 4 {
		o.Await(nil)
	}
	for name, err := range results {
		if want := name == "first" || name == "adjacent"; (err == nil) != want {
			t.Errorf("%s: %v", name, err)
		}
	}
}
