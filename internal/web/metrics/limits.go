package metrics

// maxObjectsPerCode bounds the objects that a family of findings names for one code.
const maxObjectsPerCode = 100
