package sim

import "slices"

// replace ends a node for good and begins to put another in its place, under a new
// id and with an empty disk. There is one replacement at a time, and nobody else may
// be lost, or about to be.
func (w *world) replace(old *node, why string) bool {
	if !w.replaceable(old) {
		return false
	}
	at := slices.Index(w.nodes, old)
	w.forget(old, why)
	n := w.add()
	w.nodes = slices.Insert(w.nodes[:len(w.nodes)-1], at, n)
	w.reconfigure(&reconfiguration{voters: w.ids(), then: func() {
		w.note("node %d has replaced node %d", n.id, old.id)
		w.cover.Replacements++
	}})
	return true
}

func (w *world) replaceable(old *node) bool {
	hurt := func(o *node) bool { return o != old && (o.lost != "" || o.damaged) }
	return w.planned == nil && len(w.nodes) > 1 && !slices.ContainsFunc(w.nodes, hurt)
}
