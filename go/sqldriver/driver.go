//go:build cgo

package sqldriver

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"os"
	"regexp"
	"strings"
	"sync"

	"github.com/wellhead-io/wellhead/go/internal/cabi"
	"github.com/wellhead-io/wellhead/go/kafka"
)

func init() { sql.Register("wellhead", sqlDriver{}) }

type sqlDriver struct{}

func (sqlDriver) OpenConnector(address string) (driver.Connector, error) {
	return NewConnector(address, nil)
}

func (sqlDriver) Open(address string) (driver.Conn, error) {
	properties, err := propertiesOf(address, nil)
	if err != nil {
		return nil, err
	}
	return openConn(properties)
}

// NewConnector returns the argument of sql.OpenDB for a client with further properties, such as
// its credentials. address is a data directory, or brokers as HOST:PORT separated by commas.
//
// It opens a directory at once. That stays open, and its queries run, until the sql.DB is closed.
func NewConnector(address string, config kafka.ConfigMap) (driver.Connector, error) {
	properties, err := propertiesOf(address, config)
	if err != nil {
		return nil, err
	}
	anchor, err := openConn(properties)
	if err != nil {
		return nil, err
	}
	return &connector{properties, sync.OnceValue(anchor.Close)}, nil
}

type connector struct {
	properties []cabi.Property
	// closeAnchor ends the connection that holds a directory while the pool is empty.
	closeAnchor func() error
}

func (c *connector) Connect(context.Context) (driver.Conn, error) { return openConn(c.properties) }
func (c *connector) Driver() driver.Driver                        { return sqlDriver{} }
func (c *connector) Close() error                                 { return c.closeAnchor() }

func propertiesOf(address string, config kafka.ConfigMap) ([]cabi.Property, error) {
	given, err := config.Properties()
	if err != nil {
		return nil, err
	}
	if _, ok := given["bootstrap.servers"]; ok {
		return nil, invalid("pass bootstrap.servers as the address")
	}
	servers, err := bootstrapServers(address)
	if err != nil {
		return nil, err
	}

	properties := []cabi.Property{{Name: "bootstrap.servers", Value: servers}}
	for name, value := range given {
		properties = append(properties, cabi.Property{Name: name, Value: value})
	}
	return properties, nil
}

var brokerList = regexp.MustCompile(`^[^/,]*:\d{1,5}\s*(,[^/,]*:\d{1,5}\s*)*$`)

// bootstrapServers follows the rule of core/session/src/address.rs.
func bootstrapServers(address string) (string, error) {
	switch info, err := os.Stat(address); {
	case strings.Contains(address, "://"), strings.HasPrefix(address, "embedded:"),
		brokerList.MatchString(address):
		return address, nil
	case address == "", strings.Contains(address, ","):
		return "", invalid("%q is not an address: write HOST:PORT for each broker, or a "+
			"directory without a comma, such as ./data", address)
	case strings.Contains(address, "/"), err == nil && info.IsDir():
		return "embedded://" + address, nil
	}
	return "", invalid("%[1]s is neither a directory nor an address with a port: write "+
		"%[1]s:9092, or ./%[1]s for a new directory", address)
}
