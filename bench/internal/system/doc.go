// Package system starts the systems that bench measures, and gives the same operation the same name in each.
//
// Start with Scheduler and Store.
package system
