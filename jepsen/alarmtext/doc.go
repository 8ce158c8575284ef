// Package alarmtext checks that the problems and alarms that tests produce are short enough for an
// operator to read at a glance.
package alarmtext
