// Package model is on layer 1.
package model
