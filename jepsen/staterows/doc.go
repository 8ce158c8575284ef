// Package staterows derives the response to GET /v1/ps from a whole state by scanning it. Tests
// compare it with the controller's indexed response, and use it to mock a controller.
package staterows
