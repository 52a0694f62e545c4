package convert

import "fmt"

// Incompatible returns the error for a source's schema that a subject's compatibility level refuses. remedy is how to
// set that level to NONE. The advice comes first, because a long error is cut.
func Incompatible(remedy string, refusal error) Fatal {
	return Fatal{fmt.Errorf("the registry refuses the record's new schema. If the topic's consumers use each record's own schema, as connectors do, "+
		"%s, and then run polylog connector restart: no record is lost, and the level can be set back afterwards. The cause: %w", remedy, refusal)}
}
