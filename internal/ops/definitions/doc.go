// Package definitions exports, compares, imports and mirrors the declared objects of all protocols, in the
// format of RabbitMQ's definitions.json with additional lists (ADR 74).
//
// The table in kinds.go describes each kind of definition once. An import makes its changes through an
// ops.Definer, and a dry run is the same import with a Definer that only validates.
//
// Export, Plan, Apply and StartJobs need an administrator. Load and Follow act for the server itself.
package definitions
