package room

import (
	"encoding/json"
	"os"
)

// DeletedEnv is the variable of a copy that has Deleted, as JSON.
const DeletedEnv = "RC_DELETED_FILES"

// Deleted informs a copy that the host has deleted files of its job.
type Deleted struct {
	Dir string `json:"dir"` // the directory of the job
	// All: the directory is gone, and the copy has started elsewhere. Otherwise it has only the results.
	All bool `json:"all,omitempty"`
	// Message states when and why, for the user.
	Message string `json:"message"`
}

// Encode returns the value of DeletedEnv.
func (d Deleted) Encode() string {
	data, _ := json.Marshal(d) // strings and booleans cannot fail
	return string(data)
}

// DeletedFromEnv returns what the agent has passed to this process, or the zero value.
func DeletedFromEnv() (d Deleted) {
	if json.Unmarshal([]byte(os.Getenv(DeletedEnv)), &d) != nil {
		return Deleted{}
	}
	return d
}
