// Package ages measures how old files are without the wall clock, so that a clock that is wrong or is corrected
// deletes nothing. An age grows with the monotonic clock while the process runs, and is stored for the next one.
// So it can be too low, but never too high.
package ages
