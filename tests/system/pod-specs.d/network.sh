# Services and names, asked from a pod.
service() { echo "---"; echo "{apiVersion: v1, kind: Service, metadata: {name: $1}, spec: {$2}}"; }
# slice NAME SERVICE ADDRESS PORTS
slice() {
  echo "---"; echo "{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: $1, labels: {kubernetes.io/service-name: $2}},"
  echo "  addressType: IPv4, endpoints: [{addresses: [$3]}], ports: [$4]}"
}
web="selector: {app: web}, ports: [{name: http, port: 80, targetPort: 8080}]"
second='mkdir /other; echo other-$(hostname) >/other/index.html; httpd -p 8081 -h /other'
for at in server:a node1:b; do
  pod "${at#*:}" "nodeName: ${at%:*}, hostname: ${at#*:}, subdomain: all,
    containers: [$(busybox a "$second; $serve" "readinessProbe: {httpGet: {port: 8080}, periodSeconds: 1}")]" "labels: {app: web}"
done | apply
{
  pod client "containers: [$(busybox a "exec sleep 3600")]"
  pod custom "dnsPolicy: None, dnsConfig: {nameservers: [192.0.2.53], searches: [a.example]}, containers: [$(busybox a "cat /etc/resolv.conf; exec sleep 3600")]"
  service web "type: NodePort, $web"
  service sticky "type: NodePort, sessionAffinity: ClientIP, $web"
  service all "clusterIP: None, $web"
  service alias "type: ExternalName, externalName: web.network.svc.cluster.local"
} | apply
ready pod --all
a=$(field pod a .status.podIP) b=$(field pod b .status.podIP) cluster=$(field service web .spec.clusterIP)
nodes=($(kubectl get nodes -o jsonpath='{.items[*].status.addresses[?(@.type=="InternalIP")].address}'))
# answer WHO URL...: the pods that answer twenty requests to each URL are WHO, a pattern such as "a b" or "?".
answer() {
  local who=$1 url got; shift
  for url in "$@"; do
    got=$(inside client "for i in \$(seq 20); do timeout 5 wget -qO- http://$url/ || { echo failed; break; }; done | sort -u | xargs")
    [[ $got == $who ]] || { echo "$url: $got"; return 1; }
  done
}
node_ports() { local port; port=$(field service "$1" '.spec.ports[0].nodePort'); echo "${nodes[@]/%/:$port}"; }
# resolves TYPE NAME TEXT...: the answer contains each text. busybox's nslookup ignores the search path for names with a dot.
resolves() { local out text; out=$(inside client "nslookup -type=$1 $2"); for text in "${@:3}"; do [[ $out == *"$text"* ]] || { echo "$out"; return 1; }; done; }
zone=network.svc.cluster.local

check "two untainted nodes" prints "True True" kubectl get nodes -o jsonpath='{.items[*].status.conditions[?(@.type=="Ready")].status}{.items[*].spec.taints}'
api_service() {
  prints "https 443" kubectl -n default get service kubernetes -o jsonpath='{.spec.ports[0].name} {.spec.ports[0].port}' &&
    prints default kubectl get services -A --field-selector metadata.name=kubernetes -o jsonpath='{.items[*].metadata.namespace}'
}
check "the service kubernetes" api_service
api_endpoints() {
  contains "$(kubectl -n default get endpoints/kubernetes endpointslices/kubernetes \
    -o jsonpath='{range .items[*]}{.kind} {.subsets[*].addresses[*].ip}{.endpoints[*].addresses[*]}{"\n"}{end}' 2>/dev/null)" {Endpoints,EndpointSlice}" $1"
}
check "its endpoints are the API server" api_endpoints "$(field node server '.status.addresses[?(@.type=="InternalIP")].address')"
across() { prints b inside a "wget -qO- http://$b:8080/" && prints a inside b "wget -qO- http://$a:8080/"; }
check "HTTP between pods of two nodes" within 30 across
check "HTTP from a node to the pods of both" prints $'a\nb' on server curl -s --max-time 10 "http://$a:8080/" "http://$b:8080/"
check "a NodePort service by name, address and node port" within 60 answer "a b" web "$cluster" $(node_ports web)
affinity() {
  within 60 answer "?" "$@" || return 1
  kubectl patch service sticky -p '{"spec":{"sessionAffinity":"None"}}' && within 60 answer "a b" "$@" || return 1
  kubectl patch service sticky -p '{"spec":{"sessionAffinity":"ClientIP"}}' && within 60 answer "?" "$@"
}
check "session affinity on, off and on: cluster IP" affinity sticky
check "session affinity on, off and on: node port" affinity $(node_ports sticky)

check "the name kubernetes.default" resolves a kubernetes.default.svc.cluster.local "$(kubectl -n default get service kubernetes -o jsonpath={.spec.clusterIP})"
records() {
  resolves a web.$zone "$cluster" && resolves a all.$zone "$a" "$b" && resolves ptr "$(tr . "\n" <<<"$cluster" | tac | tr "\n" .)in-addr.arpa" web.$zone &&
    resolves srv _http._tcp.web.$zone "80 web.$zone" && resolves srv _http._tcp.all.$zone "8080 "{a,b}.all.$zone
}
check "A, SRV and PTR records of services" within 30 records
check "a pod's name below its subdomain" resolves a a.all.$zone "$a"
check "a pod's own name is in its hosts file" says "$a"$'\t'"a.all.$zone"$'\ta' inside a "cat /etc/hosts"
check "a pod's own DNS settings" contains "$(kubectl logs custom)" "nameserver 192.0.2.53" "search a.example"
change() { kubectl patch service alias --type merge -p "{\"spec\":{$1}}"; }
external() { change "\"type\":\"ExternalName\",\"externalName\":\"$1\",\"selector\":null" && within 60 resolves cname alias.$zone "= $1" && prints "" field service alias '.spec.clusterIP}{.spec.ports[*].nodePort'; }
internal() {
  change "\"type\":\"$1\",\"externalName\":null,\"selector\":{\"app\":\"web\"},\"ports\":[{\"port\":80,\"targetPort\":8080}]" &&
    within 60 resolves a alias.$zone "$(field service alias .spec.clusterIP)" && within 60 answer "a b" alias $([ "$1" = ClusterIP ] || node_ports alias)
}
renamed() { resolves cname alias.$zone "= web.$zone" && external all.$zone; }
check "an ExternalName is a CNAME and can change" renamed
check "ExternalName becomes ClusterIP" internal ClusterIP
check "ClusterIP becomes ExternalName" external web.$zone
check "ExternalName becomes NodePort" internal NodePort
check "NodePort becomes ExternalName" external all.$zone

ports="ports: [{name: one, port: 80}, {name: two, port: 81}]"
{
  service same "$ports"; slice same-1 same "$a" "{name: one, port: 8080}"; slice same-2 same "$a" "{name: two, port: 8081}"
  service apart "$ports"; slice apart-1 apart "$a" "{name: one, port: 8080}"; slice apart-2 apart "$b" "{name: two, port: 8081}"
} | apply
both_ports() { answer a "$1:80" && answer "$2" "$1:81"; }
check "two slices with two ports of one address" within 60 both_ports same other-a
check "two slices with two ports of two addresses" within 60 both_ports apart other-b

# The cluster's DNS server is the back end that listens on one port for TCP and UDP.
tcp="{name: tcp, port: 53}" udp="{name: udp, port: 53, protocol: UDP}"
{
  service dual "ports: [$tcp, $udp]"
  slice dual dual "$(kubectl -n kube-system get endpointslices -l kubernetes.io/service-name=kube-dns -o jsonpath='{.items[0].endpoints[0].addresses[0]}')" "$tcp, $udp"
} | apply
dual=$(field service dual .spec.clusterIP)
open() {
  prints "$1" inside client "{ timeout 3 nc $dual 53 -e true && echo tcp; timeout 3 nslookup -type=a web.$zone $dual | grep -q $cluster && echo udp; } 2>/dev/null | xargs"
}
only() { kubectl patch service dual --type merge -p "spec: {ports: [$2]}" && within 60 open "$1"; }
protocols() { within 60 open "tcp udp" && only tcp "$tcp" && only udp "$udp"; }
check "TCP and UDP on one port, then each alone" protocols
