// Package datacmd has the commands that process and move data: sql, connector, mirror, shovel and federation.
package datacmd
