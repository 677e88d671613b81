package wire

import (
	"errors"
	"io"
	"net"
)

// LocalSocket is the name of the Unix socket in a node's data directory.
const LocalSocket = "edged.sock"

// LocalMagic begins a connection by that socket. It is followed by the native address of a node, with its length in one
// byte in front; none is the node itself. The answer is what is wrong, in the same form; if it is empty, the native
// protocol follows. A connection to another node is passed on.
const LocalMagic = "EDGU"

// DialLocal connects with a node by the socket of another one, or of its own if addr is empty.
func DialLocal(nc net.Conn, addr string) error {
	if len(addr) > 255 {
		return errors.New("the address is too long")
	}
	if _, err := nc.Write(append([]byte(LocalMagic), append([]byte{byte(len(addr))}, addr...)...)); err != nil {
		return err
	}
	fault, err := readShort(nc)
	if err == nil && fault != "" {
		err = errors.New(fault)
	}
	return err
}

// ReadLocal reads which node a connection is for.
func ReadLocal(nc net.Conn) (addr string, err error) {
	magic := make([]byte, len(LocalMagic))
	if _, err := io.ReadFull(nc, magic); err != nil {
		return "", err
	}
	return readShort(nc)
}

// AnswerLocal reports whether that node can be had.
func AnswerLocal(nc net.Conn, fault error) error {
	text := ""
	if fault != nil {
		text = fault.Error()
		text = text[:min(len(text), 255)]
	}
	_, err := nc.Write(append([]byte{byte(len(text))}, text...))
	return err
}

func readShort(r io.Reader) (string, error) {
	var size [1]byte
	if _, err := io.ReadFull(r, size[:]); err != nil {
		return "", err
	}
	text := make([]byte, size[0])
	_, err := io.ReadFull(r, text)
	return string(text), err
}
