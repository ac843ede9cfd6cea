package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

// loadFiles reads the CAs and the client's certificate once, as most programs do.
func loadFiles() (*tls.Config, error) {
	file := func(name string) string { return filepath.Join(os.Getenv("CERTS"), name) }
	authority, err := os.ReadFile(file("ca.crt"))
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(authority)
	pair, err := tls.LoadX509KeyPair(file("client.crt"), file("client.key"))
	return &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{pair}}, err
}

// puts makes one put over TLS for each line of its input, and prints "ok" or the error.
func puts() error {
	config, err := loadFiles()
	if err != nil {
		return err
	}
	client, err := connectWith(config)
	if err != nil {
		return err
	}
	defer client.Close()
	for replies.Scan() {
		ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
		if _, err := client.Put(ctx, "tls/a", "1"); err != nil {
			fmt.Println(err)
		} else {
			fmt.Println("ok")
		}
		cancel()
	}
	return nil
}

// secure connects over TLS, with and without a client certificate.
func secure(ctx context.Context, _ *clientv3.Client) error {
	config, err := loadFiles()
	if err != nil {
		return err
	}
	known, err := connectWith(config)
	if err != nil {
		return err
	}
	defer known.Close()
	if _, err := known.Put(ctx, "tls/a", "1"); err != nil {
		return err
	}
	found, err := known.Get(ctx, "tls/a")
	if err != nil {
		return err
	}
	stranger, err := connectWith(&tls.Config{RootCAs: config.RootCAs})
	if err != nil {
		return err
	}
	defer stranger.Close()
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	if _, err := stranger.Get(ctx, "tls/a"); err == nil {
		return errors.New("a client without a certificate was accepted")
	}
	return equal("result of the read", pairs(found), []string{"tls/a=1"})
}

func connectWith(config *tls.Config) (*clientv3.Client, error) {
	return clientv3.New(clientv3.Config{
		Endpoints: strings.Split(os.Getenv("TLS_ENDPOINTS"), ","),
		TLS:       config,
		Logger:    zap.NewNop(),
	})
}
