# shellcheck shell=bash disable=SC2154
# The part "clients" of tests/system/consul, which defines its helpers.

with_program() {
  consul kv put app/a 1 >/dev/null; consul kv put -flags 7 app/b 2 >/dev/null
  says "consul kv" "app/b:2" consul kv get -recurse app
  consul kv export app >app.json; consul kv delete -recurse app >/dev/null; consul kv import @app.json >/dev/null
  says "consul kv export and import" "Flags +7" consul kv get -detailed app/b
  for i in 1 2 3; do consul lock job "mkdir held && sleep 0.3 && rmdir held && echo $i >>turns" & done 2>&1
  says "consul lock: one holder at a time" "^3 " wc -l turns
  start watch consul watch -type key -key app/a cat; start events consul watch -type event -name deploy cat
  says "consul watch" '"Value":"MQ=="' cat watch.log
  consul kv put app/a 3 >/dev/null
  says "consul watch sees a change" '"Value":"Mw=="' cat watch.log
  says "consul event" "Event ID" consul event -name deploy one
  says "consul watch sees the event" '"Payload":"b25l"' cat events.log
  consul event -name deploy two >/dev/null
  says "and then only the next one" '^\[\{[^}]*"Payload":"dHdv"[^}]*\}\]' cat events.log
  says "consul catalog" "^web +v1" consul catalog services -tags
  says "consul members" "alive +server" consul members
  says "consul operator raft" "leader +true" consul operator raft list-peers
  consul services register -name extra >/dev/null; consul maint -enable -service extra -reason work >/dev/null
  says "consul services and maint" "Reason: work" consul maint
  says "consul snapshot save" "Saved and verified" consul snapshot save saved.snap
  consul kv put app/a later >/dev/null
  says "consul snapshot restore" "Restored" consul snapshot restore saved.snap
  says "the snapshot's value is back" "^3$" consul kv get app/a
  start acl "$program" consul agent -dev -hcl 'acl { enabled = true, default_policy = "deny" }
    ports { http = 8510, dns = -1, server = 8310, serf_lan = 8311, serf_wan = -1 }'
  local -x CONSUL_HTTP_ADDR=127.0.0.1:8510 CONSUL_HTTP_TOKEN=
  says "consul acl bootstrap" "SecretID" consul acl bootstrap
  CONSUL_HTTP_TOKEN=$(awk '/SecretID/ { print $2 }' out)
  says "consul acl policy" "^Name: +app" consul acl policy create -name app -rules 'key_prefix "app/" { policy = "write" }'
  says "consul acl token" " - app" consul acl token create -policy-name app
  CONSUL_HTTP_TOKEN=$(awk '/SecretID/ { print $2 }' out)
  says "the token writes its keys" "Success" consul kv put app/x 1
  says "and no others" "Permission denied" exits 1 consul kv put other 1
}

with_vault() {
  local port first key; local -x VAULT_ADDR=http://127.0.0.1:8200 VAULT_TOKEN=
  for port in 8200 8210; do
    printf 'storage "consul" {}\nlistener "tcp" {\n address = "127.0.0.1:%s"\n tls_disable = true\n}\n%s\n' $port \
      "api_addr = \"http://127.0.0.1:$port\" disable_mlock = true disable_clustering = true" >vault$port.hcl
    start vault$port vault server -config vault$port.hcl; first=${first:-${pids[-1]}}
  done
  says "Vault listens" "Initialized +false" exits 2 vault status || return
  says "Vault starts on Consul storage" "Root Token" vault operator init -key-shares 1 -key-threshold 1 || return
  key=$(awk '/Unseal Key/ { print $NF }' out) VAULT_TOKEN=$(awk '/Root Token/ { print $NF }' out)
  vault operator unseal "$key" >/dev/null
  says "Vault is active" "Success" vault secrets enable -path s kv
  says "Vault stores a secret" "Success" vault kv put s/db password=one
  says "a second Vault stands by" "standby" vault operator unseal -address http://127.0.0.1:8210 "$key"
  says "Vault registers itself" '"Port": 8200' get "127.0.0.1:8500/v1/health/service/vault?passing&tag=active"
  says "and is found by DNS" " 8200 " lookup SRV active.vault.service.consul
  kill -9 "$first"
  says "the standby takes over, with the secret" "^one$" vault kv get -address http://127.0.0.1:8210 -field password s/db
  kill "${pids[-1]}"
}

with_patroni() {
  local i bin as=(); bin=$(dirname "$(find /usr/lib/postgresql -name initdb | head -1)")
  [ "$(id -u)" -ne 0 ] || as=(setpriv --reuid postgres --regid postgres --clear-groups env HOME="$work/pg")
  mkdir -m 777 pg
  for i in 1 2; do
    cat >pg/$i.yml <<YAML
{scope: db, name: db$i, consul: {host: "127.0.0.1:8500", register_service: true}, restapi: {listen: "127.0.0.2:800$i", connect_address: "127.0.0.2:800$i"},
 bootstrap: {dcs: {ttl: 20, loop_wait: 2, retry_timeout: 8, synchronous_mode: true}, pg_hba: [host all all 127.0.0.0/8 trust, host replication all 127.0.0.0/8 trust]},
 postgresql: {listen: "127.0.0.2:544$i", connect_address: "127.0.0.2:544$i", data_dir: $work/pg/$i, bin_dir: $bin, parameters: {unix_socket_directories: $work/pg},
   authentication: {superuser: {username: postgres}, replication: {username: copy, password: copy}}}}
YAML
    start patroni$i "${as[@]}" patroni pg/$i.yml
    says "Patroni $i runs" "db$i .*(Leader|Sync Standby) .*(running|streaming)" patronictl -c pg/$i.yml list || return
  done
  psql -qh 127.0.0.2 -p 5441 -U postgres -c 'create table t as select generate_series(1, 1000)'
  kill -9 "${pids[-2]}" "$(head -1 pg/1/postmaster.pid)"
  says "Patroni fails over, and loses no row" "^f.1000$" psql -Ath 127.0.0.2 -p 5442 -U postgres -c 'select pg_is_in_recovery(), count(*) from t'
  kill "${pids[-1]}"
}

with_nomad() {
  # 0.0.0.0 is the default without -dev, which removes the job's mounts at the end. The test's network has no private address to advertise.
  start nomad nomad agent -dev -bind 0.0.0.0 -config <(echo 'disable_update_check = true
    advertise { http = "127.0.0.1", rpc = "127.0.0.1", serf = "127.0.0.1" }
    client { options = { "fingerprint.denylist" = "env_aws,env_gce,env_azure,env_digitalocean", "driver.allowlist" = "raw_exec" } }')
  says "Nomad's client, which checks itself at 0.0.0.0, is found by DNS" " 4646 " lookup SRV nomad-client.service.consul || return
  says "and so is its server" " 4646 " lookup SRV http.nomad.service.consul
  echo 'job "j" {
    group "g" {
      service {
        name = "of-nomad"
        address = "127.0.0.1"
        port = "agent"
        weights { passing = 3 }
        check {
          type = "http"
          path = "/v1/status/leader"
          interval = "2s"
          timeout = "30s"
          notes = "every field"
          header { X-Job = ["j"] }
          tls_server_name = "localhost"
          success_before_passing = 1
          failures_before_warning = 2
          failures_before_critical = 3
        }
      }
      network {
        port "agent" { static = 8500 }
      }
      task "t" {
        driver = "raw_exec"
        config {
          command = "sleep"
          args = ["300"]
        }
      }
    }
  }' >job.nomad
  says "Nomad takes a job" "successful" nomad job run -detach job.nomad
  says "whose service passes its check" "^1 3 8500 " lookup SRV of-nomad.service.consul
  nomad job stop -detach j >/dev/null
  says "and removes it" '^\[\]' get 127.0.0.1:8500/v1/health/service/of-nomad
  kill "${pids[-1]}"
}

with_traefik() {
  start traefik traefik --global.checkNewVersion=false --global.sendAnonymousUsage=false --entrypoints.web.address=127.0.0.1:8081 \
    --providers.consulcatalog.refreshInterval=1s
  says "Traefik routes to a service of the catalog" "Consul Agent" get -H "Host: web" 127.0.0.1:8081/
  kill "${pids[-1]}"
}

with_prometheus() {
  echo '{scrape_configs: [{job_name: c, consul_sd_configs: [{server: "127.0.0.1:8500", refresh_interval: 1s}]}]}' >prometheus.yml
  start prometheus prometheus --web.listen-address 127.0.0.1:9090
  says "Prometheus discovers a service" '"__meta_consul_service":"web"' get 127.0.0.1:9090/api/v1/targets
  # Prometheus shows only one of the services that share an address and a port.
  says "another service is registered" '^200$' get -w '%{http_code}' -X PUT -d '{"Name": "later", "Port": 8599}' \
    127.0.0.1:8500/v1/agent/service/register
  says "and Prometheus discovers it" '"__meta_consul_service":"later"' get 127.0.0.1:9090/api/v1/targets
  kill "${pids[-1]}"
}

with_node() {
  node -e 'require("consul")' 2>/dev/null || { echo "skip npm's consul: not installed"; return; }
  says "npm's consul locks, watches and finds a service" "^true n web$" node -e '
    const consul = new (require("consul"))();
    (async () => {
      const held = await consul.kv.set({ key: "js/lock", value: "", acquire: (await consul.session.create({ lockdelay: "0s" })).ID });
      const watch = consul.watch({ method: consul.kv.get, options: { key: "js/key" } });
      const seen = new Promise(done => watch.on("change", key => key && done(key.Value)));
      await consul.kv.set("js/key", "n");
      console.log(String(held), await seen, (await consul.health.service("web"))[0].Service.ID);
      watch.end();
    })()'
}

program() {
  ln -s "$program" consul
  start agent ./consul agent -dev -hcl 'service { name = "web", port = 8500, tags = ["v1"] }'
  says "the agent starts through a link named consul" "agent running" cat agent.log || return
  ! has consul || with_program
  return 0
}

clients() {
  program || return
  for client in ${CLIENTS:-vault patroni nomad traefik prometheus node}; do ! has "$client" || "with_$client"; done
}
