using Kapell.Bench.Measuring;

namespace Kapell.Bench.Ingress;

/// <summary>Starts one process of nginx, which keeps its connections open and sets the same headers as the ingress.</summary>
internal static class Nginx
{
    /// <param name="folder">Holds <c>tls.crt</c> and <c>tls.key</c>, and gets the other files.</param>
    /// <param name="port">The port for plain HTTP. The next one is for TLS.</param>
    public static Child Start(string program, string folder, int port, Uri backend)
    {
        string settings = Path.Combine(folder, "nginx.conf");
        File.WriteAllText(settings, $$"""
            daemon off; master_process off; pid nginx.pid; events { worker_connections 4096; }
            http {
              access_log off; keepalive_requests 1000000; proxy_max_temp_file_size 0;
              client_body_temp_path t1; proxy_temp_path t2; fastcgi_temp_path t3; uwsgi_temp_path t4; scgi_temp_path t5;
              ssl_protocols TLSv1.3; ssl_certificate tls.crt; ssl_certificate_key tls.key;
              upstream backend { server {{backend.Authority}}; keepalive 256; keepalive_requests 1000000; }
              server {
                listen 127.0.0.1:{{port}}; listen 127.0.0.1:{{port + 1}} ssl http2;
                location / {
                  proxy_pass http://backend; proxy_http_version 1.1; proxy_set_header Connection '';
                  proxy_set_header Host $http_host; proxy_set_header X-Real-IP $remote_addr; proxy_set_header X-Forwarded-For $remote_addr;
                  proxy_set_header X-Forwarded-Host $http_host; proxy_set_header X-Forwarded-Proto $scheme;
                  proxy_set_header X-Forwarded-Port $server_port;
                }
              }
            }
            """);
        return Child.Start(program, ["-e", "stderr", "-p", folder, "-c", settings], Path.Combine(folder, "nginx.log"));
    }
}
