package secret

// maxFileBytes bounds a file that a reference or a connector's setting names.
const maxFileBytes = 1 << 20
