using System.Collections.Concurrent;
using System.Net;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Client;
using Kapell.Machinery;
using Microsoft.Extensions.Logging;

namespace Kapell.Controllers.Running;

/// <summary>
/// Creates one API client per controller. Without service accounts, all use the kubeconfig's credentials and differ only in their user
/// agent. With them, each authenticates as kube-system/NAME with a short-lived, renewed token, so that RBAC grants it least privilege.
/// </summary>
/// <remarks>Kubernetes: SimpleControllerClientBuilder, DynamicControllerClientBuilder</remarks>
/// <param name="connect">Creates the HTTP transport for a configuration; null to use the network.</param>
internal sealed class ControllerClients(
    RestConfig config, bool serviceAccounts, TimeProvider time, ILoggerFactory logs, Func<RestConfig, HttpMessageHandler>? connect = null)
    : IDisposable
{
    private const string AccountNamespace = "kube-system";
    private const int TokenSeconds = 3600;
    private static readonly TimeSpan RetryPause = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan RenewAfter = TimeSpan.FromSeconds(TokenSeconds * 0.6);
    private static readonly TimeSpan CheckPeriod = TimeSpan.FromSeconds(5);
    private readonly HttpMessageHandler _rootTransport = (connect ?? KubeClient.OpenTransport)(config);
    private readonly HttpMessageHandler _accountTransport =
        (connect ?? KubeClient.OpenTransport)(config with { ClientCertificate = null, Exec = null });
    private readonly ConcurrentDictionary<string, (string Text, DateTimeOffset AskedAt)> _tokens = new(StringComparer.Ordinal);
    private readonly ConcurrentDictionary<string, KubeClient> _clients = new(StringComparer.Ordinal);
    private readonly ILogger _log = logs.CreateLogger("Kapell.Controllers.Clients");

    /// <summary>Returns a client with the kubeconfig's own credentials, for leader election and shared informers.</summary>
    public KubeClient Root(string name) =>
        _clients.GetOrAdd("root/" + name,
            _ => new KubeClient(config.WithUserAgent($"{config.UserAgent}/{name}"), _rootTransport, time, logs));

    /// <summary>Returns a controller's client, which is usable once <see cref="PrepareAsync"/> has completed.</summary>
    public KubeClient For(string name)
    {
        if (!serviceAccounts)
        {
            return Root(name);
        }

        return _clients.GetOrAdd(name, _ =>
        {
            _tokens.TryAdd(name, ("", DateTimeOffset.MinValue));
            RestConfig own = config.WithUserAgent($"{config.UserAgent}/system:serviceaccount:{AccountNamespace}:{name}") with
            {
                ClientCertificate = null, Username = "", Password = "", BearerTokenFile = "", BearerToken = "",
                BearerTokenSource = () => _tokens[name].Text, Impersonate = null, Exec = null,
            };
            return new KubeClient(own, new RefusalHandler(_accountTransport, () => MakeDue(name)), time, logs);
        });
    }

    /// <summary>Requests a token for every client created so far.</summary>
    public Task PrepareAsync(CancellationToken cancellation) => Task.WhenAll(_tokens.Keys.Select(name => TokenAsync(name, cancellation)));

    /// <summary>Renews tokens until cancelled.</summary>
    public async Task RunAsync(CancellationToken cancellation)
    {
        while (true)
        {
            // Tokens expire by the wall clock, which one long timer would miss: it runs on while the machine is suspended, and can jump in
            // the middle of a renewal.
            Task pause = time.DelayAsync(CheckPeriod, cancellation);
            DateTimeOffset now = time.GetUtcNow();
            await Task.WhenAll(_tokens.Where(t => now < t.Value.AskedAt || now - t.Value.AskedAt >= RenewAfter)
                .Select(t => TokenAsync(t.Key, cancellation)));
            await pause;
        }
    }

    public void Dispose()
    {
        foreach (KubeClient client in _clients.Values)
        {
            client.Dispose();
        }

        _rootTransport.Dispose();
        _accountTransport.Dispose();
    }

    private void MakeDue(string name)
    {
        (string Text, DateTimeOffset AskedAt) token = _tokens[name];
        _tokens.TryUpdate(name, (token.Text, DateTimeOffset.MinValue), token);
    }

    private async Task TokenAsync(string name, CancellationToken cancellation)
    {
        KubeClient root = Root("tokens");
        ObjectKey key = new(AccountNamespace, name);
        while (true)
        {
            try
            {
                JsonObject request = new()
                {
                    ["apiVersion"] = "authentication.k8s.io/v1", ["kind"] = "TokenRequest",
                    ["spec"] = new JsonObject { ["expirationSeconds"] = TokenSeconds },
                };
                DateTimeOffset askedAt = time.GetUtcNow();
                KubeObject answer = await root.CreateAsync(Resources.ServiceAccounts, key, request, RequestOptions.For("token"),
                    cancellation);
                _tokens[name] = (answer.Status.Text("token"), askedAt);
                return;
            }
            catch (StatusException e) when (e.IsNotFound)
            {
                await CreateAccountAsync(root, key, cancellation);
            }
            catch (Exception e) when (!cancellation.IsCancellationRequested)
            {
                Log.Trouble(_log, name, "no token yet, trying again: " + ExceptionText.Of(e));
                await time.DelayAsync(RetryPause, cancellation);
            }
        }
    }

    private async Task CreateAccountAsync(KubeClient root, ObjectKey key, CancellationToken cancellation)
    {
        JsonObject account = new()
        {
            ["apiVersion"] = "v1", ["kind"] = "ServiceAccount",
            ["metadata"] = new JsonObject { ["name"] = key.Name, ["namespace"] = key.Namespace },
        };
        try
        {
            await root.CreateAsync(Resources.ServiceAccounts, key.Namespace, account, cancellation);
        }
        catch (StatusException e) when (e.IsAlreadyExists)
        {
            // The account was created concurrently, for example by another controller manager.
        }
        catch (Exception e) when (!cancellation.IsCancellationRequested)
        {
            // The namespace kube-system may not exist yet in a new cluster.
            Log.Trouble(_log, key.Name, "its service account could not be made yet: " + ExceptionText.Of(e));
            await time.DelayAsync(RetryPause, cancellation);
        }
    }

    /// <summary>Notes a refused token, as after its account was deleted. The inner handler is shared, so this is never disposed.</summary>
    private sealed class RefusalHandler(HttpMessageHandler inner, Action refused) : DelegatingHandler(inner)
    {
        protected override async Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken cancellationToken)
        {
            HttpResponseMessage response = await base.SendAsync(request, cancellationToken);
            if (response.StatusCode == HttpStatusCode.Unauthorized)
            {
                refused();
            }

            return response;
        }
    }
}
