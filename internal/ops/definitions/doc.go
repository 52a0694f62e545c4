// Package definitions exports, compares, imports and mirrors the declared objects of all protocols, in the
// format of RabbitMQ's definitions.json with additional lists.
//
// Export, Plan and Apply need an administrator. Load and Follow act for the server itself.
package definitions
