// Package mask is on a lower layer than mux, but in a later group.
package mask
