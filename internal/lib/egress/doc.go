// Package egress connects to addresses that a user chose, such as a connector's database or a
// mirror's source, and refuses those that would give the user the server's own privileges:
//
//   - link-local addresses and the clouds' metadata services, which hand out credentials;
//   - the cluster's own listeners, which trust clients on their machine;
//   - with an allow list, every host that is not on it.
//
// Each IP address is checked just before the connection to it is made, after the name has been
// resolved, so a name that changes its address cannot bypass the check.
package egress
