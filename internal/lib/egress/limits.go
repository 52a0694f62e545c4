package egress

import "time"

// dialTimeout bounds resolving a name and connecting.
const dialTimeout = 10 * time.Second
