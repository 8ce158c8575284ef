package mcp

import (
	"bytes"
	"fmt"
	"image"
	"image/gif"
	"image/jpeg"
	"image/png"
	"io"
	"net/http"
)

// The providers of models refuse a request with a larger picture, and a client then repeats it with each later
// message. The size in bytes stays below their 5 MB in Base64.
const (
	maxPicture     = 3_500_000
	maxPictureSide = 8000 // pixels
)

// picture is a file in a format that models can see.
type picture struct {
	mediaType string
	data      []byte
}

// pictureOf returns the picture in a file, or nil if it has none. The error completes a sentence about a picture that
// a model would refuse.
func pictureOf(data []byte) (*picture, error) {
	p := &picture{mediaType: http.DetectContentType(data), data: data}
	var header func(io.Reader) (image.Config, error)
	switch p.mediaType {
	case "image/png":
		header = png.DecodeConfig
	case "image/jpeg":
		header = jpeg.DecodeConfig
	case "image/gif":
		header = gif.DecodeConfig
	case "image/webp": // the standard library cannot read it
		return p, nil
	default:
		return nil, nil
	}
	size, err := header(bytes.NewReader(data))
	switch {
	case err != nil:
		return nil, fmt.Errorf("is a damaged picture: %w", err)
	case max(size.Width, size.Height) > maxPictureSide:
		return nil, fmt.Errorf("has %d x %d pixels, and the limit is %d on each side", size.Width, size.Height, maxPictureSide)
	}
	return p, nil
}
