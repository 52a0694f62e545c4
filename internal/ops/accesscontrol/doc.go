// Package accesscontrol has the operations that say who may do what: on users, their credentials, permissions, rules
// and quotas, and on vhosts. It also explains what a user can reach.
//
// It decides no permission. Package ops does, for the operations of every package.
package accesscontrol
