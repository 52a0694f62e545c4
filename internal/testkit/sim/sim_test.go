package sim

import (
	"flag"
	"fmt"
	"testing"
	"time"
)

var (
	seeds = flag.Uint64("seeds", 3, "how many seeds TestSeeds runs for each size of cluster")
	from  = flag.Uint64("from", 1, "the first seed")
)

func TestSeeds(t *testing.T) {
	for _, nodes := range Sizes(0) {
		for seed := *from; seed < *from+*seeds; seed++ {
			t.Run(fmt.Sprintf("nodes=%d/seed=%d", nodes, seed), func(t *testing.T) {
				o := Derive(seed, nodes)
				o.Safety = time.Minute
				r := Run(o)
				t.Log(r.Coverage)
				if r.Failure != nil {
					t.Fatal(r.Failure)
				}
			})
		}
	}
}

// TestScalingSeeds adds, retires and loses nodes under random faults.
func TestScalingSeeds(t *testing.T) {
	for seed := *from; seed < *from+*seeds; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			o := Derive(seed, 6)
			o.Safety = time.Minute
			if r := Run(o); r.Failure != nil {
				t.Fatal(r.Failure)
			} else if r.Coverage.Added+r.Coverage.Moves == 0 {
				t.Errorf("the cluster has not changed: %v", r.Coverage)
			}
		})
	}
}

// TestSQLSeeds runs SQL queries under random faults, with object storage in odd seeds.
func TestSQLSeeds(t *testing.T) {
	for seed := *from; seed < *from+*seeds; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			o := Derive(seed, 3).OnlySQL()
			o.Safety = 40 * time.Second
			if seed%2 == 1 {
				o = o.WithTiers()
			}
			if r := Run(o); r.Failure != nil {
				t.Fatal(r.Failure)
			}
		})
	}
}

// TestChainSeeds runs random chains of SQL queries under random faults.
func TestChainSeeds(t *testing.T) {
	for seed := *from; seed < *from+*seeds; seed++ {
		o := Derive(seed, 3).OnlyChains()
		o.Safety = 90 * time.Second
		if r := Run(o); r.Failure != nil {
			t.Fatal(r.Failure)
		}
	}
}

// TestAccountingSeeds compares the counters with the clients' history under random faults.
func TestAccountingSeeds(t *testing.T) {
	for seed := *from; seed < *from+*seeds; seed++ {
		o := Derive(seed, 3).OnlyAccounting()
		o.Safety = 90 * time.Second
		if r := Run(o); r.Failure != nil {
			t.Fatal(r.Failure)
		}
	}
}

// TestMirrorSeeds promotes a mirror or fails over to it under random faults, with object storage in every third seed.
func TestMirrorSeeds(t *testing.T) {
	for seed := *from; seed < *from+*seeds; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			o := Derive(seed, 3).OnlyMirror()
			o.Safety = 40 * time.Second
			if seed%3 == 0 {
				o = o.WithTiers()
			}
			r := Run(o)
			if r.Failure != nil {
				t.Fatal(r.Failure)
			}
			if r.Coverage.MirroredBatches == 0 {
				t.Errorf("the run has copied nothing: %v", r.Coverage)
			}
		})
	}
}

// TestConnectorSeeds runs connectors under random faults, on one node and on three. Each run must be repeatable.
func TestConnectorSeeds(t *testing.T) {
	for _, nodes := range Sizes(0) {
		o := Derive(*from, nodes).OnlyConnectors()
		o.Safety = 40 * time.Second
		r := Run(o)
		r.compare(o, Run(o))
		if r.Failure != nil {
			t.Fatal(r.Failure)
		}
		if r.Coverage.Captured == 0 {
			t.Errorf("the run has passed on nothing: %v", r.Coverage)
		}
	}
}

// TestMultiSeeds runs Redis transactions under random faults, on one node and on three. Each run must be repeatable.
func TestMultiSeeds(t *testing.T) {
	for _, nodes := range Sizes(0) {
		o := Derive(*from, nodes).OnlyMulti()
		o.Safety = 40 * time.Second
		r := Run(o)
		r.compare(o, Run(o))
		if r.Failure != nil {
			t.Fatal(r.Failure)
		}
		if r.Coverage.Multis == 0 {
			t.Errorf("the run has checked no transaction: %v", r.Coverage)
		}
	}
}

// TestLivenessSeeds demands that clients are served while a fault lasts. Each run must be repeatable.
func TestLivenessSeeds(t *testing.T) {
	for seed := *from; seed < *from+*seeds; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			o := Derive(seed, 3).OnlyLiveness()
			r := Run(o)
			r.compare(o, Run(o))
			if r.Failure != nil {
				t.Fatal(r.Failure)
			}
			if r.Coverage.Served == 0 {
				t.Errorf("no probe was served: %v", r.Coverage)
			}
		})
	}
}

// TestTierSeeds runs the usual clients with object storage, and restores some of the cuts.
func TestTierSeeds(t *testing.T) {
	for _, nodes := range Sizes(0) {
		for seed := *from; seed < *from+*seeds; seed++ {
			t.Run(fmt.Sprintf("nodes=%d/seed=%d", nodes, seed), func(t *testing.T) {
				o := Derive(seed, nodes).WithTiers()
				o.Safety = time.Minute
				r := Run(o)
				if r.Failure != nil {
					t.Fatal(r.Failure)
				}
				if r.Coverage.Uploads == 0 || r.Coverage.Restores == 0 {
					t.Errorf("the run has not used the bucket: %v", r.Coverage)
				}
			})
		}
	}
}

func TestScenarios(t *testing.T) {
	for _, s := range scenarios {
		t.Run(s.name, func(t *testing.T) {
			if r := s.run(nil); r.Failure != nil {
				t.Fatal(r.Failure)
			}
		})
	}
}

// TestChecksReadFromADamagedLeader: the checks of jobs and connectors may have no other copy of a remote shard.
func TestChecksReadFromADamagedLeader(t *testing.T) {
	s := scenario{"damaged-leader", func(o *Options) { o.Queues, o.Gateways, o.Safety = 0, 1, 13*time.Second }, func(w *world) {
		w.writeTo("log")
		w.after(12*time.Second, func() {
			topic := w.gateways[0].broker.Metadata.Topic("log")
			w.leader(topic.Partitions[0].Shard()).damaged = true
			if w.readable(topic) == nil {
				w.fail("the topic cannot be read")
			}
		})
	}}
	if r := s.run(nil); r.Failure != nil {
		t.Fatal(r.Failure)
	}
}

// TestASeedAlwaysTellsTheSame runs seeds twice: the product must have no randomness except from
// the seed.
func TestASeedAlwaysTellsTheSame(t *testing.T) {
	for _, o := range []Options{Derive(7, 1), Derive(7, 3), Derive(7, 3).WithTiers(), Derive(20, 3)} {
		o.Safety = time.Minute
		one, two := Run(o), Run(o)
		if one.Trace != two.Trace && !one.Unrepeatable {
			t.Errorf("%v: one run has the trace %x, another %x", o, one.Trace, two.Trace)
		}
	}
}
