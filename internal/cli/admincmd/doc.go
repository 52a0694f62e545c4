// Package admincmd has the commands that configure, scale and back up a server: config, definitions, cluster,
// clock, tier, backup and trash.
package admincmd
