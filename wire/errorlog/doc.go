// Package errorlog finds the error that ended a job in its logs. Programs also log errors that they
// survive, and launchers and libraries write further lines after a fatal one. Start with Fatal.
package errorlog
