package egress

import "time"

// dialTimeout bounds resolving a name and connecting.
const dialTimeout = 10 * time.Second

// maxProxyAnswerBytes bounds a proxy's answer to CONNECT.
const maxProxyAnswerBytes = 64 << 10
