// Package postgres is the connection that both PostgreSQL connectors use.
//
// It dials only through the plugin's Host, and takes nothing from the node's environment: no PG*
// variable, service file, .pgpass or certificate in a home folder. All values travel as parameters,
// and all names go through Quote. Errors that may pass are marked with plugin.Temporary.
package postgres
