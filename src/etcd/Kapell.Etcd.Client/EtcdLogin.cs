using Grpc.Core;
using Kapell.Etcd.Protocol;

namespace Kapell.Etcd.Client;

/// <summary>The token of an etcd user on one connection: fetched at the first call, and again after the store has refused it.</summary>
internal sealed class EtcdLogin(string user, string password)
{
    private readonly SemaphoreSlim _loggingIn = new(1, 1);
    private Auth.AuthClient? _auth;
    private volatile string? _token; // Null: not logged in. Empty: the store has authentication switched off.

    /// <summary>True if the store refused a call because its token is missing, expired or older than a change of the users.</summary>
    public static bool IsStale(RpcException e) => e.Status.Detail
        is "etcdserver: invalid auth token" or "etcdserver: revision of auth store is old" or "etcdserver: user name is empty";

    /// <summary>Sets the channel to log in on, which is created after its credentials.</summary>
    public void Use(ChannelBase channel) => _auth = new Auth.AuthClient(channel);

    public bool ForgetIfStale(RpcException e)
    {
        if (!IsStale(e))
        {
            return false;
        }

        _token = null;
        return true;
    }

    public async Task AddTokenAsync(AuthInterceptorContext call, Metadata headers)
    {
        if (call.MethodName == "Authenticate")
        {
            return;
        }

        // A watch with an expired token is cancelled like one without permission, so each stream gets a new token, as in etcd's client.
        bool isWatch = call.MethodName == "Watch";
        string token = (isWatch ? null : _token) ?? await LogInAsync(isWatch, call.CancellationToken).ConfigureAwait(false);
        if (token.Length > 0)
        {
            headers.Add("token", token);
        }
    }

    private async Task<string> LogInAsync(bool always, CancellationToken cancellation)
    {
        await _loggingIn.WaitAsync(cancellation).ConfigureAwait(false);
        try
        {
            return !always && _token is { } fresh ? fresh : _token = (await _auth!.AuthenticateAsync(
                new AuthenticateRequest { Name = user, Password = password }, cancellationToken: cancellation).ConfigureAwait(false)).Token;
        }
        catch (RpcException e) when (e.Status.Detail == "etcdserver: authentication is not enabled")
        {
            return _token = "";
        }
        finally
        {
            _loggingIn.Release();
        }
    }
}
