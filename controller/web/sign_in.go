package web

import (
	"errors"
	"net/http"
	"strings"
	"time"
	"unicode"

	"rcd/client"
	"rcd/internal/net/pki"
	"rcd/internal/text/textfile"
)

const (
	// cookieName is the name of the cookie with the token of a browser that has signed in.
	cookieName = "rc_token"
	// cookieAge is how long a browser stays signed in, unless its token ends earlier.
	cookieAge = 30 * 24 * time.Hour
)

// signInForm is the data of the sign-in page.
type signInForm struct {
	Next     string // where to continue
	Wrong    bool   // the last token was refused
	JoinCode bool   // a join code was entered instead of a token
	Refusal  string // why the last token, which is valid, has no access here
}

// signIn stores a token in the browser if it is valid. The form also accepts the token as a line
// RC_TOKEN=….
func (d *dashboard) signIn(w http.ResponseWriter, r *http.Request) {
	r.Body = http.MaxBytesReader(w, r.Body, maxForm)
	token := strings.TrimSpace(r.PostFormValue("token"))
	token = textfile.Token(strings.Trim(strings.TrimPrefix(strings.TrimPrefix(token, "export "), "RC_TOKEN="), `'"`))
	next := r.PostFormValue("next")
	if !strings.HasPrefix(next, "/") || strings.HasPrefix(next, "//") || strings.HasPrefix(next, `/\`) {
		next = "/"
	}
	askAgain := func(status int, form signInForm) {
		form.Next = next
		d.render(w, r, status, "sign-in.html", frame{Title: "Sign in", Data: form})
	}
	switch {
	case pki.ContainsInvitation(token):
		askAgain(http.StatusUnauthorized, signInForm{JoinCode: true})
		return
	case strings.ContainsFunc(token, unicode.IsControl): // no request could carry it
		askAgain(http.StatusUnauthorized, signInForm{Wrong: true})
		return
	}
	c, err := d.Connect(r, client.Options{Token: token, RetryTimeout: readTimeout})
	if err == nil {
		defer c.Close()
		_, err = identify(r.Context(), c)
	}
	switch refused, isRefusal := errors.AsType[*client.APIError](err); {
	case isRefusal && refused.Status == http.StatusUnauthorized:
		askAgain(refused.Status, signInForm{Wrong: true})
		return
	case isRefusal && refused.Status == http.StatusForbidden:
		askAgain(refused.Status, signInForm{Refusal: refused.Message})
		return
	case err != nil:
		d.fail(w, r, err)
		return
	}
	http.SetCookie(w, cookie(r, token, int(cookieAge/time.Second)))
	http.Redirect(w, r, next, http.StatusSeeOther)
}

func (d *dashboard) signOut(w http.ResponseWriter, r *http.Request) {
	http.SetCookie(w, cookie(r, "", -1))
	http.Redirect(w, r, "/", http.StatusSeeOther)
}

// usesHTTPS reports whether the browser has sent a request with TLS, directly or to a proxy. The header
// needs no trust: a sender that lies only restricts its own cookie. Several proxies make it a list.
func usesHTTPS(r *http.Request) bool {
	first, _, _ := strings.Cut(r.Header.Get("X-Forwarded-Proto"), ",")
	return r.TLS != nil || strings.EqualFold(strings.TrimSpace(first), "https")
}

func cookie(r *http.Request, token string, maxAge int) *http.Cookie {
	return &http.Cookie{
		Name: cookieName, Value: token, Path: "/", MaxAge: maxAge, HttpOnly: true, Secure: usesHTTPS(r),
		SameSite: http.SameSiteLaxMode, // so that a link in a chat opens the page and not the sign-in
	}
}

func tokenOf(r *http.Request) string {
	if token, ok := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer "); ok {
		return token
	}
	if cookie, err := r.Cookie(cookieName); err == nil {
		return cookie.Value
	}
	return ""
}
