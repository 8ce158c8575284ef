package webhook

import (
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"rcd/internal/textfmt"
)

const (
	// maxRetryAfter limits the pause that a receiver can request, so that a wrong header does not stop
	// the messages about faults for days.
	maxRetryAfter = time.Hour
	// maxReason is the length of the receiver's reason in logs and alarms, in characters.
	maxReason = 200
	// minSecret is the length from which a part of the URL counts as secret.
	minSecret = 6
)

// webhookRejection is a response that does not accept a webhook.
type webhookRejection struct {
	code       int
	status     string
	reason     string        // from the body; may be ""
	retryAfter time.Duration // 0: the receiver has requested no pause
}

// rejectionOf returns the rejection in a response with this body. address is the URL of the receiver.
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

// retryAfter returns the pause that the header Retry-After requests, in seconds or as a date, or 0.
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

// htmlMarkup matches what a browser does not show of an error page.
var htmlMarkup = regexp.MustCompile(`(?is)<(head|style|script)\b.*?</(head|style|script)>|<[!/a-z][^>]*>`)

// reasonOf returns the body of a response as a short line. Error pages often repeat the URL, so its parts
// are removed.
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
