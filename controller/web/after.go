package web

import "rcd/model"

// parentPath returns the path of the page of a job or an array that a job waits for.
func parentPath(id string) string {
	if _, isArray := model.ParseArrayID(id); isArray {
		return pathOf("arrays", id)
	}
	return pathOf("jobs", id)
}
