// Package web serves the dashboard. It is a client of the API, so a page shows and changes only what the
// person who looks at it could do with rc.
//
// Pages are complete without JavaScript. With it, static/refresh.js requests the same page every few
// seconds, or sooner after a cluster event, and applies the differences.
package web
