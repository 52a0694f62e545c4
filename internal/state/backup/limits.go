package backup

const (
	// maxUnconfirmed bounds the cuts that are remembered while no manifest can be written.
	maxUnconfirmed = 64
	// maxFormer bounds the earlier timelines that a cluster remembers. It never deletes objects
	// of a timeline that it has forgotten.
	maxFormer = 64
	// maxGroups bounds the groups of a cut, and maxURL the bucket's URL in bytes, when decoding.
	maxGroups = 1 << 16
	maxURL    = 1 << 16

	// pageVersion begins the value of the checkpoint page.
	pageVersion = 1
)
