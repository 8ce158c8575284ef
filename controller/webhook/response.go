package webhook

import (
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"rcd/internal/text/textfmt"
)

const (
	// maxRetryAfter limits the pause that a receiver can request, so that a bad Retry-After header
	// cannot suppress fault notifications for days.
	maxRetryAfter = time.Hour
	// maxReason is how many characters of the receiver's error text appear in logs and alarms.
	maxReason = 200
	// minSecret is the minimum length of a URL component that is redacted as a possible secret.
	minSecret = 6
)

// webhookRejection is an HTTP response in which the receiver did not accept a webhook.
type webhookRejection struct {
	code       int
	status     string
	reason     string        // from the body; may be ""
	retryAfter time.Duration // 0 if the receiver requested no pause
}

// rejectionOf builds a webhookRejection from a response and its body. address is the receiver's
// URL.
func rejectionOf(resp *http.Response, body []byte, address *url.URL) *webhookRejection {
	return &webhookRejection{
		code: resp.StatusCode, status: textfmt.Line(resp.Status), reason: reasonOf(body, address),
		retryAfter: retryAfter(resp.Header, time.Now()),
	}
}

func (r *webhookRejection) Error() string {
	text := "the response was " + r.status
	if r.reason != "" {
		text += ": " + r.reason
	}
	if r.retryAfter > 0 {
		text += "; the receiver requests a pause of " + r.retryAfter.String()
	}
	return text
}

// final reports whether the same request would probably be rejected again.
func (r *webhookRejection) final() bool {
	later := []int{http.StatusRequestTimeout, http.StatusTooEarly, http.StatusTooManyRequests}
	return r.code >= 400 && r.code < 500 && !slices.Contains(later, r.code) && r.retryAfter == 0
}

// retryAfter returns the pause that the Retry-After header requests, up to maxRetryAfter, or 0 if
// there is none. The header may contain seconds or a date.
func retryAfter(h http.Header, now time.Time) time.Duration {
	text := strings.TrimSpace(h.Get("Retry-After"))
	if seconds, err := strconv.ParseFloat(text, 64); err == nil && seconds > 0 {
		return time.Duration(min(seconds, maxRetryAfter.Seconds()) * float64(time.Second))
	}
	until, err := http.ParseTime(text)
	if err != nil {
		return 0
	}
	if sent, err := http.ParseTime(h.Get("Date")); err == nil {
		now = sent // the clock of the receiver may differ
	}
	return min(max(until.Sub(now), 0), maxRetryAfter)
}

// htmlMarkup matches the parts of an HTML error page that a browser does not display.
var htmlMarkup = regexp.MustCompile(`(?is)<(head|style|script)\b.*?</(head|style|script)>|<[!/a-z][^>]*>`)

// reasonOf condenses a response body into one short line. Error pages often repeat the URL, which
// may be secret, so the URL's components are redacted.
func reasonOf(body []byte, address *url.URL) string {
	text := strings.TrimSpace(strings.ToValidUTF8(string(body), ""))
	if strings.HasPrefix(text, "<") {
		text = htmlMarkup.ReplaceAllString(text, " ")
	}
	password, _ := address.User.Password()
	parts := strings.FieldsFunc(address.EscapedPath()+"?"+address.RawQuery, func(r rune) bool { return strings.ContainsRune("/?&=", r) })
	for _, part := range append(parts, password) {
		plain, _ := url.PathUnescape(part) // "" if it is invalid
		for _, secret := range []string{part, plain} {
			if len(secret) >= minSecret {
				text = strings.ReplaceAll(text, secret, "…")
			}
		}
	}
	return textfmt.Chars(textfmt.Line(strings.Join(strings.Fields(text), " ")), maxReason)
}
