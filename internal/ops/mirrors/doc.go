// Package mirrors has the operations on mirrors: creating, pausing, promoting, failing over and
// deleting them. Package bridge/mirror does the copying.
//
// Reading a mirror's status needs the role Monitoring, and everything else an administrator. An
// action that has failed can be repeated.
package mirrors
