package wire

import (
	"errors"
	"io"
)

// ExchangeHello says hello on a new connection, and returns what the node says about itself. client is the name for the
// node's log. The caller bounds the time.
func ExchangeHello(nc io.ReadWriter, client string) (info HelloInfo, _ error) {
	request, err := EncodeRequest(APIHello, 1, &HelloRequest{Client: client})
	if err != nil {
		return info, err
	}
	if _, err := request.Pieces.WriteTo(nc); err != nil {
		return info, err
	}
	frame, err := ReadFrame(nc, DefaultMaxFrame)
	if err != nil {
		return info, err
	}
	resp, err := ParseResponse(frame)
	if err != nil {
		return info, err
	}
	err = errors.Join(resp.Err, resp.Decode(&info))
	return info, err
}
