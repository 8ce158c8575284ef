package web

import (
	"bytes"
	"encoding/binary"
	"image"
	"image/gif"
	"image/jpeg"
	"image/png"
)

// pixelsOf returns the number of pixels in the header of a picture of one of pictureTypes, or 0 if that is damaged.
func pixelsOf(kind string, data []byte) int64 {
	var size image.Config
	switch kind {
	case "image/png":
		size, _ = png.DecodeConfig(bytes.NewReader(data))
	case "image/jpeg":
		size, _ = jpeg.DecodeConfig(bytes.NewReader(data))
	case "image/gif":
		size, _ = gif.DecodeConfig(bytes.NewReader(data))
	case "image/webp":
		size = sizeOfWebP(data)
	}
	return int64(size.Width) * int64(size.Height)
}

// sizeOfWebP reads the first chunk, see RFC 9649.
func sizeOfWebP(data []byte) image.Config {
	var header [32]byte
	copy(header[:], data)
	bits := func(at, skip, count int) int {
		return int(binary.LittleEndian.Uint32(header[at:]) >> skip & (1<<count - 1))
	}
	switch string(header[12:16]) {
	case "VP8X":
		return image.Config{Width: bits(24, 0, 24) + 1, Height: bits(27, 0, 24) + 1}
	case "VP8L":
		return image.Config{Width: bits(21, 0, 14) + 1, Height: bits(21, 14, 14) + 1}
	}
	return image.Config{Width: bits(26, 0, 14), Height: bits(26, 16, 14)}
}
