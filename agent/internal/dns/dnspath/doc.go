// Package dnspath tests how far a query for the agent's zone gets: to the agent directly, through
// each resolver of the host, and through the system's lookup, which programs use. Its findings
// include remedies. All queries use functions from the configuration.
package dnspath
