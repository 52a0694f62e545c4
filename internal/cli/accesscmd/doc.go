// Package accesscmd has the commands that control access: user, permission, token, access-key, vhost and quota.
package accesscmd
