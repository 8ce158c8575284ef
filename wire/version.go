package wire

import "strings"

// HeaderVersion has the version of the controller that received the request, such as 0.11.0 or
// 0.12.0-dev+794d2ba1. Controllers up to 0.10.0 do not send it.
const HeaderVersion = "Rc-Version"

// VersionGuard is a suffix for HeaderRequestID. Controllers that send HeaderVersion remove it. For
// earlier ones, it makes the ID longer than their limit of 256 bytes, so they reject the request with
// status 400 and change nothing. A client can therefore send a change without knowing the version.
var VersionGuard = "; needs " + HeaderVersion + " " + strings.Repeat(".", 256)
