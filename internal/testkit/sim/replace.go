package sim

import "slices"

// replace removes a node permanently and starts a replacement with a new id and an empty disk.
// It does so only if no other replacement is in progress and no other node is lost or about to
// be.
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
