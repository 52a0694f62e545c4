package function

// DefaultCollectLimit is the most elements that COLLECT_LIST and COLLECT_SET keep unless a
// property says otherwise.
const DefaultCollectLimit = 1000
