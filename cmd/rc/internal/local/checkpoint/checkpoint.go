// Package checkpoint forwards to rcd/internal/files/checkpoint, which hosts use too.
package checkpoint

import "rcd/internal/files/checkpoint"

// SmallFile is checkpoint.SmallFile.
const SmallFile = checkpoint.SmallFile

// The functions of the same names.
var (
	HasModelExtension = checkpoint.HasModelExtension
	IsWeights         = checkpoint.IsWeights
	ShardSet          = checkpoint.ShardSet
	IsReport          = checkpoint.IsReport
	IsDataset         = checkpoint.IsDataset
)
