# Settings of the service polylog. Every one of them, with its default:
#   polylog config print --config /etc/polylog/polylog.yaml
# After a change: polylog config check --config /etc/polylog/polylog.yaml
#                 systemctl restart polylog

data.dir: /var/lib/polylog

# Only this machine can connect until an address says otherwise:
# kafka.listen: 0.0.0.0:9092

# MQTT and STOMP are off until they have an address:
# mqtt.listen: localhost:1883
# stomp.listen: localhost:61613
