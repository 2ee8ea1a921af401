using System.Text;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Replica.Host;
using Kapell.Etcd.Rpc;
using Kapell.Etcd.Rpc.Metrics;
using Kapell.Etcd.Server.Hosting;
using Kapell.Etcd.Server.Metrics;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Routing;

namespace Kapell.Etcd.Server.Http;

/// <summary>Serves /health, /livez, /readyz, /version, /debug/vars, /metrics and the 404 page.</summary>
/// <remarks>etcd: server/etcdserver/api/etcdhttp/health.go, version.go, debug.go, metrics.go</remarks>
internal sealed class HealthEndpoints(ReplicaClient replica, SharedStore shared, FileScrubber files, ServerMetrics metrics)
{
    private const string PlainText = "text/plain; charset=utf-8";

    public void Map(IEndpointRouteBuilder routes)
    {
        MapGet(routes, "/health", HealthAsync);
        Dictionary<string, Func<CancellationToken, Task<string?>>> live = new() { ["serializable_read"] = SerializableReadAsync };
        Dictionary<string, Func<CancellationToken, Task<string?>>> ready = new()
        {
            ["data_corruption"] = NotCorruptAsync,
            ["serializable_read"] = SerializableReadAsync,
            ["linearizable_read"] = LinearizableReadAsync,
            ["non_learner"] = NotLearnerAsync,
        };
        MapChecks(routes, "/livez", live);
        MapChecks(routes, "/readyz", ready);
        MapGet(routes, "/version", WriteVersionAsync);
        MapGet(routes, "/debug/vars", context => DebugVars.ServeAsync(context, shared));
        routes.Map("/metrics", context => MetricsPage.ServeAsync(context, metrics.Write));
    }

    public static Task WriteVersionAsync(HttpContext context) => WriteAsync(
        context,
        200,
        "application/json",
        $"{{\"etcdserver\":\"{EtcdVersion.Server}\",\"etcdcluster\":\"{EtcdVersion.Cluster}\",\"storage\":\"{EtcdVersion.Storage}\"}}");

    public static Task NotFoundAsync(HttpContext context) => WriteAsync(context, 404, PlainText, "404 page not found\n");

    /// <summary>Maps a GET-only route. As in etcd, other methods get 405 with a text body.</summary>
    private static void MapGet(IEndpointRouteBuilder routes, string path, RequestDelegate serve) => routes.Map(path, context =>
    {
        if (HttpMethods.IsGet(context.Request.Method))
        {
            return serve(context);
        }

        context.Response.Headers.Allow = "GET";
        return WriteAsync(context, 405, PlainText, "Method Not Allowed\n");
    });

    private static async Task WriteAsync(HttpContext context, int status, string contentType, string body)
    {
        byte[] bytes = Encoding.UTF8.GetBytes(body);
        context.Response.StatusCode = status;
        context.Response.ContentType = contentType;
        context.Response.ContentLength = bytes.Length;
        context.Response.Headers.XContentTypeOptions = "nosniff";

        await context.Response.Body.WriteAsync(bytes, context.RequestAborted);
    }

    private async Task HealthAsync(HttpContext context)
    {
        bool serializable = context.Request.Query["serializable"] == "true";
        string?[] excluded = [.. context.Request.Query["exclude"]];
        string reason = await UnhealthyBecauseAsync(serializable, excluded, context.RequestAborted);
        metrics.CountHealth(reason.Length == 0);
        string health = reason.Length == 0 ? "true" : "false";
        string body = $"{{\"health\":\"{health}\",\"reason\":\"{reason}\"}}";
        await WriteAsync(context, reason.Length == 0 ? 200 : 503, PlainText, reason.Length == 0 ? body : body + "\n");
    }

    private async Task<string> UnhealthyBecauseAsync(bool serializable, string?[] excluded, CancellationToken cancellation)
    {
        AlarmType[] alarms = shared.Reading(() => shared.Replica.Applier.Alarms.Select(static a => a.Alarm).ToArray());
        foreach (AlarmType alarm in alarms)
        {
            string name = alarm.ToString().ToUpperInvariant();
            if (!excluded.Contains(name))
            {
                return "ALARM " + name;
            }
        }

        if (serializable)
        {
            return "";
        }

        // Liveness probes ask with serializable=true, and a restart repairs nothing.
        if (IsDamaged())
        {
            return "DAMAGED FILE";
        }

        if (shared.Replica.Raft.Leader.IsNone)
        {
            return "RAFT NO LEADER";
        }

        EtcdError? error = await replica.ReadBarrierAsync(cancellation);
        return error is null ? "" : "RANGE ERROR:" + error.Text;
    }

    private static void MapChecks(IEndpointRouteBuilder routes, string path,
        Dictionary<string, Func<CancellationToken, Task<string?>>> checks)
    {
        MapGet(routes, path, context => RunChecksAsync(context, checks, [.. context.Request.Query["exclude"]]));
        foreach ((string name, Func<CancellationToken, Task<string?>> check) in checks)
        {
            MapGet(routes, $"{path}/{name}", context => RunChecksAsync(context, new() { [name] = check }, []));
        }
    }

    private static async Task RunChecksAsync(
        HttpContext context, Dictionary<string, Func<CancellationToken, Task<string?>>> checks, string?[] excluded)
    {
        StringBuilder report = new();
        bool good = true;
        foreach ((string name, Func<CancellationToken, Task<string?>> check) in checks.Where(c => !excluded.Contains(c.Key)))
        {
            string? failure = await check(context.RequestAborted);
            good &= failure is null;
            report.Append(failure is null ? $"[+]{name} ok\n" : $"[-]{name} failed: {failure}\n");
        }

        // List the individual checks only on failure or with ?verbose.
        // etcd: server/etcdserver/api/etcdhttp/health.go newHealthHandler
        bool verbose = context.Request.Query.ContainsKey("verbose");
        string body = good && !verbose ? "ok\n" : report.ToString() + (good ? "ok\n" : "\n");
        await WriteAsync(context, good ? 200 : 503, PlainText, body);
    }

    private Task<string?> SerializableReadAsync(CancellationToken cancellation) =>
        Task.FromResult(shared.Reading(() => shared.Store.Revision > 0) ? null : "the store is empty");

    private async Task<string?> LinearizableReadAsync(CancellationToken cancellation) =>
        (await replica.ReadBarrierAsync(cancellation))?.Text;

    private Task<string?> NotCorruptAsync(CancellationToken cancellation)
    {
        if (shared.Reading(() => shared.Replica.Applier.HasAlarm(AlarmType.Corrupt)))
        {
            return Task.FromResult<string?>("alarm activated: CORRUPT");
        }

        return Task.FromResult(IsDamaged() ? "a file is damaged; see etcdctl endpoint status" : null);
    }

    private bool IsDamaged() => files.DamagedFile is not null || shared.Reading(() => shared.Store.Values?.Damages.Any() == true);

    private Task<string?> NotLearnerAsync(CancellationToken cancellation) =>
        Task.FromResult(shared.Replica.Raft.ConfState.Learners.Contains(shared.Replica.Raft.Id) ? "not supported for learner" : null);
}
