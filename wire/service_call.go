package wire

import (
	"encoding/json"
	"strconv"
	"strings"
)

// Headers used in requests to paths under ServicePrefix. A service's program can neither receive
// nor set headers that begin with "Rc-", except that it receives CallerHeader.
const (
	// ForwardTokenHeader carries the token instead of Authorization. It is for a client that
	// proxies the service to a browser at a separate origin. Authorization, cookies and Origin are
	// then passed through in both directions, and the response is not sandboxed. A web page cannot
	// make a browser send this header to a controller, because controllers accept no CORS preflight
	// requests.
	ForwardTokenHeader = "Rc-Service-Token"
	// ForwardHostHeader sets the Host header that the program receives. It applies only together
	// with ForwardTokenHeader.
	ForwardHostHeader = "Rc-Service-Host"
	// APIKeyHeader carries the token if the request has no bearer token. Anthropic's SDKs send it
	// this way.
	APIKeyHeader = "X-Api-Key"
	// ServiceErrorHeader carries the error code if the response comes from rc rather than from the
	// program. The body is then Error.ServiceBody. Unless the code is CodeRequestCut, the program
	// has not received the request.
	ServiceErrorHeader = "Rc-Error"
)

// Error codes for paths under ServicePrefix, in addition to the API's usual codes.
const (
	// CodeServiceUnavailable (503): the service is stopped or has failed, or was not ready in time.
	CodeServiceUnavailable = "service_unavailable"
	// CodeRequestCut (502): there is no valid response, and the program may have received the request.
	CodeRequestCut = "request_cut"
)

// ServiceBody returns the JSON body of an error for a service's caller, followed by a newline. It
// uses the API's error format, except that "error" is an object for OpenAI's Go and Python clients,
// which would otherwise show no message.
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
		}{details{e.Code, e.Code, e.Message}, e.Message})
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
