package wire

import (
	"encoding/json"
	"strconv"
	"strings"
)

// Headers used in requests to paths under ServicePrefix. A service's program can neither receive
// nor set headers that begin with "Rc-", except that it receives CallerHeader.
const (
	// ForwardTokenHeader carries the rc token instead of the Authorization header. It is for a
	// client that proxies the service to a browser at a separate origin. With this header,
	// Authorization, cookies and Origin pass through in both directions, and the response is not
	// sandboxed. A web page cannot make a browser send this header to a controller, because
	// controllers accept no CORS preflight requests.
	ForwardTokenHeader = "Rc-Service-Token"
	// ForwardHostHeader sets the Host header that the program receives. It applies only together
	// with ForwardTokenHeader.
	ForwardHostHeader = "Rc-Service-Host"
	// APIKeyHeader carries the token if the request has no bearer token. Anthropic's SDKs send it
	// this way.
	APIKeyHeader = "X-Api-Key"
	// ServiceErrorHeader carries the error code if the response comes from rc rather than from the
	// service's program. The body is then the result of Error.ServiceBody. Unless the code is
	// CodeRequestCut, the program has not received the request.
	ServiceErrorHeader = "Rc-Error"
)

// Error codes for paths under ServicePrefix, in addition to the API's usual codes.
const (
	// CodeServiceUnavailable (503): the service is stopped or has failed, or was not ready in time.
	CodeServiceUnavailable = "service_unavailable"
	// CodeRequestCut (502) means that rc got no valid response from the service's program. The
	// program may have received the request.
	CodeRequestCut = "request_cut"
)

// ServiceBody returns the JSON body, followed by a newline, with which rc reports e to a client of
// a service. It uses the API's error format, except that OpenAI's Go and Python SDKs get an object
// in the "error" field, because they would otherwise show no message.
func (e Error) ServiceBody(userAgent string) []byte {
	type details struct {
		Type    string `json:"type"`
		Code    string `json:"code"`
		Message string `json:"message"`
	}
	body, _ := json.Marshal(e) // cannot fail, because both forms contain only strings
	if needsErrorObject(userAgent) {
		body, _ = json.Marshal(struct {
			Error   details `json:"error"`
			Message string  `json:"message"`
			Steps   []Step  `json:"steps,omitempty"`
		}{details{e.Code, e.Code, e.Message}, e.Message, e.Steps})
	}
	return append(body, '\n')
}

// needsErrorObject reports whether the client is an OpenAI SDK that needs "error" to be an object.
// The Python SDK before version 3 does not, because it prints the whole body.
func needsErrorObject(userAgent string) bool {
	_, version, _ := strings.Cut(userAgent, "OpenAI/Python ") // also matches AsyncOpenAI
	version, _, _ = strings.Cut(version, ".")
	major, _ := strconv.Atoi(version)
	return major >= 3 || strings.HasPrefix(userAgent, "OpenAI/Go")
}
