// Package filelock has the advisory locks with which several processes of rc take turns.
package filelock
