// Package model is on layer 0.
package model

import "time"

type Job struct {
	Labels  map[string]string
	Runtime time.Duration
}
