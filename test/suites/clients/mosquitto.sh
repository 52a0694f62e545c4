# Round trips of Mosquitto's tools; prints "ok NAME" or "FAIL NAME why".
address=$1
export XDG_CONFIG_HOME=$PWD # the tools read default options from there

tool() { timeout 20 "mosquitto_$1" -h "${address%:*}" -p "${address#*:}" -V "$version" "${@:2}"; }
# session subscribes to the test's topic with a persistent session.
session() { tool sub -c -i "$topic" -q 1 -t "$topic" "$@"; }
expect() { [ "$1" = "$2" ] || { echo "got ${1:0:100}, want ${2:0:100}"; false; }; }

lines() {
  session -E && seq 200 | tool pub -q 1 -t "$topic" -l &&
    expect "$(session -C 200)" "$(seq 200)"
}

binary_file() {
  head -c 1000000 /dev/urandom >sent
  session -E && tool pub -q 1 -t "$topic" -f sent && session -C 1 -N | cmp - sent
}

# At QoS 0, the publisher disconnects without waiting for an answer.
retained_at_qos0() {
  tool pub -r -t "$topic" -m on && expect "$(tool sub -t "$topic" -C 1 -F '%t %q %p')" "$topic 0 on"
}

request_response() {
  session -E || return
  tool pub -t "$(session -C 1 -F %R)" -m pong &
  expect "$(tool rr -q 1 -t "$topic" -e "$topic/reply" -m ping)" pong
}

run() {
  version=$1
  for test in "${@:2}"; do
    topic=t$RANDOM$RANDOM
    if why=$($test 2>&1); then echo "ok $version.$test"; else echo "FAIL $version.$test ${why//$'\n'/ }"; fi
  done
}

run mqttv31 lines binary_file retained_at_qos0
run mqttv311 lines binary_file retained_at_qos0
run mqttv5 lines binary_file retained_at_qos0 request_response
