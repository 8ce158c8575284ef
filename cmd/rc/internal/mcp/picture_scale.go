package mcp

import (
	"bytes"
	"errors"
	"fmt"
	"image"
	"image/jpeg"
	"image/png"

	"golang.org/x/image/draw"
	_ "golang.org/x/image/webp" // for image.Decode
)

const (
	// scaledSide is the longest side in pixels. Anthropic refuses more than 2,000 in a conversation with many pictures.
	scaledSide = 2000
	// maxScaled limits the file in bytes, and maxScaledPixels the memory for decoding it.
	maxScaled       = 64 << 20
	maxScaledPixels = 100_000_000
)

// scaledPicture returns the picture in a file within scaledSide and maxPicture. The error is as for pictureOf.
func scaledPicture(data []byte) (*picture, error) {
	size, format, err := image.DecodeConfig(bytes.NewReader(data))
	if err != nil {
		return nil, errors.New("is not a PNG, JPEG, GIF or WebP image")
	}
	if int64(size.Width)*int64(size.Height) > maxScaledPixels {
		return nil, fmt.Errorf("has %d x %d pixels, which is too large to scale", size.Width, size.Height)
	}
	whole, _, err := image.Decode(bytes.NewReader(data))
	if err != nil {
		return nil, fmt.Errorf("is a damaged picture: %w", err)
	}
	side := max(size.Width, size.Height, scaledSide)
	if side == scaledSide && len(data) <= maxPicture {
		return &picture{"image/" + format, data}, nil
	}
	small := image.NewRGBA(image.Rect(0, 0, max(size.Width*scaledSide/side, 1), max(size.Height*scaledSide/side, 1)))
	draw.Draw(small, small.Rect, image.White, image.Point{}, draw.Src) // JPEG has no transparency
	draw.BiLinear.Scale(small, small.Rect, whole, whole.Bounds(), draw.Over, nil)
	var out bytes.Buffer
	if err := png.Encode(&out, small); err != nil || out.Len() <= maxPicture {
		return &picture{"image/png", out.Bytes()}, err
	}
	out.Reset()
	err = jpeg.Encode(&out, small, nil) // even noise then fits
	return &picture{"image/jpeg", out.Bytes()}, err
}
