// The simhosts command runs simulated hosts for a benchmark, which controls them with fleet.Remote.
// As a separate process, they can have their own core and their own version of the agent protocol.
package main
