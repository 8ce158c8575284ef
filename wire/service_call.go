package wire

import (
	"encoding/json"
	"strconv"
	"strings"
)

// Headers of requests below ServicePrefix. The program of a service neither receives nor sets a header
// that begins with "Rc-", except that it receives CallerHeader.
const (
	// ForwardTokenHeader contains the token in place of Authorization, for a client that serves the
	// service to a browser at an origin of its own. Authorization, cookies and Origin then pass in both
	// directions, and the response is not sandboxed. A page cannot make a browser send this header to a
	// controller, because no preflight request is accepted.
	ForwardTokenHeader = "Rc-Service-Token"
	// ForwardHostHeader, with ForwardTokenHeader, is the Host that the program receives.
	ForwardHostHeader = "Rc-Service-Host"
	// APIKeyHeader contains the token of a request without a bearer token, as the SDKs of Anthropic send it.
	APIKeyHeader = "X-Api-Key"
	// ServiceErrorHeader contains the code of an error of rc, as opposed to a response of the program.
	// The body is Error.ServiceBody. Unless the code is CodeRequestCut, the program has not
	// received the request.
	ServiceErrorHeader = "Rc-Error"
)

// Codes of errors below ServicePrefix, besides those of the API.
const (
	// CodeServiceUnavailable (503): the service is stopped or has failed, or was not ready in time.
	CodeServiceUnavailable = "service_unavailable"
	// CodeRequestCut (502): there is no valid response, and the program may have received the request.
	CodeRequestCut = "request_cut"
)

// ServiceBody returns the JSON of an error for the caller of a service, with a newline. It is that of the API,
// except that "error" is an object for OpenAI's clients for Go and Python, which show no message otherwise.
func (e Error) ServiceBody(userAgent string) []byte {
	type details struct {
		Type    string `json:"type"`
		Code    string `json:"code"`
		Message string `json:"message"`
	}
	body, _ := json.Marshal(e) // both forms have only text
	if needsErrorObject(userAgent) {
		body, _ = json.Marshal(struct {
			Error   details `json:"error"`
			Message string  `json:"message"`
		}{details{e.Code, e.Code, e.Message}, e.Message})
	}
	return append(body, '\n')
}

// needsErrorObject is false for the Python package before version 3, which prints the whole body.
func needsErrorObject(userAgent string) bool {
	_, version, _ := strings.Cut(userAgent, "OpenAI/Python ") // also of AsyncOpenAI
	version, _, _ = strings.Cut(version, ".")
	major, _ := strconv.Atoi(version)
	return major >= 3 || strings.HasPrefix(userAgent, "OpenAI/Go")
}
