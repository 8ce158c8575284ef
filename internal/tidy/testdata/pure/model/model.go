// Package model is not pure.
package model

type Job struct{ Weight float64 } // want "type float64"
