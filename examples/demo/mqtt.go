package main

import (
	"context"
	"fmt"
	"math/rand/v2"

	paho "github.com/eclipse/paho.mqtt.golang"
)

// roaster is a device with a persistent session and a will. It reports its temperature for each
// order, as a retained message, which a binding also puts into the stream readings.
func roaster(ctx context.Context, s *server) error {
	wait := func(token paho.Token) error {
		select {
		case <-token.Done():
			return token.Error()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	client := paho.NewClient(paho.NewClientOptions().AddBroker("tcp://"+s.at["mqtt"]).SetAutoReconnect(false).
		SetClientID("roaster").SetCleanSession(false).SetWill("shop/roaster/status", "offline", 1, true))
	defer client.Disconnect(0)
	if err := wait(client.Connect()); err != nil {
		return fmt.Errorf("connect: %w", err)
	}
	if err := wait(client.Publish("shop/roaster/status", 1, true, "online")); err != nil {
		return fmt.Errorf("publish the status: %w", err)
	}
	for range orders(ctx) {
		if err := wait(client.Publish("shop/roaster/heat", 1, true, toJSON(map[string]int{"celsius": 200 + rand.IntN(20)}))); err != nil {
			return fmt.Errorf("publish a reading: %w", err)
		}
	}
	return ctx.Err()
}
