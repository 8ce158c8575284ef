package describe

import (
	"cmp"

	"rcd/wire"
)

// entrypointText returns the entrypoint of a job; "" if it is that of its image.
func entrypointText(job *wire.Job) string {
	if job.Entrypoint == nil {
		return ""
	}
	return cmp.Or(*job.Entrypoint, "none")
}
