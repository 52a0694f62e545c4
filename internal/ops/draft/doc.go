// Package draft validates definitions without storing them, for the dry run of an import (ADR 74).
// A Draft says whether the server would accept each definition after the earlier ones, and what it
// would change. It reads the broker, proposes nothing and checks no permissions.
package draft
