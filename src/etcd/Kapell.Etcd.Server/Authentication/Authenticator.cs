using System.Globalization;
using Grpc.Core;
using Kapell.Base;
using Kapell.Etcd.Replica.Host;
using Kapell.Etcd.Replica.Machine;
using Kapell.Etcd.Rpc;
using Kapell.Etcd.Rpc.Calls;
using Kapell.Mvcc.Auth;

namespace Kapell.Etcd.Server.Authentication;

/// <summary>
/// Identifies callers by token or certificate, and makes the checks that need no key permissions: is the caller a user, is it an
/// administrator. Costs nothing while authentication is disabled.
/// </summary>
/// <remarks>etcd: server/auth/store.go AuthInfoFromCtx, server/etcdserver/v3_server.go requireAuthInfo</remarks>
public sealed class Authenticator
{
    private readonly ReplicaClient _replica;
    private readonly SharedStore _shared;

    internal Authenticator(ReplicaClient replica, SharedStore shared, AuthSettings settings) =>
        (_replica, _shared, Settings) = (replica, shared, settings);

    internal AuthSettings Settings { get; }

    /// <summary>True if authentication is enabled in the cluster.</summary>
    public bool Enabled => _shared.Replica.Applier.Auth.Enabled;

    /// <summary>Returns the call's user; an anonymous caller if authentication is disabled or the call has no credentials.</summary>
    /// <exception cref="RpcException">The call's token is invalid.</exception>
    public ValueTask<Caller> IdentifyAsync(ServerCallContext context) => Enabled ? new ValueTask<Caller>(FindAsync(context)) : default;

    /// <summary>Throws unless the call has a user or authentication is disabled.</summary>
    public async Task RequireCallerAsync(ServerCallContext context)
    {
        if (Enabled && (await FindAsync(context)).IsNobody)
        {
            throw EtcdError.UserEmpty.ToException();
        }
    }

    /// <summary>Throws unless the caller has the root role or authentication is disabled.</summary>
    public async Task RequireAdministratorAsync(ServerCallContext context)
    {
        if (!Enabled)
        {
            return;
        }

        Caller caller = await FindAsync(context);
        if (AuthErrors.Of(_shared.Reading(() => _shared.Replica.Applier.Auth.JudgeAdministrator(caller))) is { } refusal)
        {
            throw refusal.ToException();
        }
    }

    private async Task<Caller> FindAsync(ServerCallContext context)
    {
        string? token = context.RequestHeaders.GetValue("token") ?? context.RequestHeaders.GetValue("authorization");
        if (token is not null)
        {
            token = token.StartsWith("Bearer ", StringComparison.Ordinal) ? token["Bearer ".Length..] : token;
            return Settings.Tokens switch
            {
                TokenKind.Simple => await FindSimpleAsync(token, context.CancellationToken),
                TokenKind.Jwt => Settings.Jwt!.Verify(token, _shared.Time.GetUtcNow()),
                _ => null,
            } ?? throw EtcdError.InvalidAuthToken.ToException();
        }

        // Ignore the certificate of a call through the JSON gateway: it would be the gateway's own.
        bool gateway = context.RequestHeaders.Get("grpcgateway-accept") is not null;
        return Settings.UsesCertificates && !gateway && (context as ICallerCertificate)?.ClientCertificate is { } certificate
            ? new Caller(CertificateSubject.Of(certificate).CommonName, _shared.Replica.Applier.Auth.Revision)
            : default;
    }

    /// <summary>
    /// Looks up a simple token. It ends with the index of the entry that granted it, which this member may first have to apply.
    /// </summary>
    private async Task<Caller?> FindSimpleAsync(string token, CancellationToken cancellation)
    {
        int dot = token.IndexOf('.', StringComparison.Ordinal);
        if (dot < 0 || !ulong.TryParse(token.AsSpan(dot + 1), NumberStyles.None, CultureInfo.InvariantCulture, out ulong index))
        {
            return null;
        }

        // A token of etcd 3.5 has the index before that of its entry.
        bool mayBePending = index >= _shared.Replica.AppliedPosition.Index.Value
            && _shared.Replica.Applier.Tokens.Find(token, _shared.NowMilliseconds) is null;
        if (mayBePending && await _replica.ReadBarrierAsync(cancellation) is { } error)
        {
            throw error.ToException();
        }

        return _shared.Replica.Applier.Tokens.Find(token, _shared.NowMilliseconds) is { } user
            ? new Caller(user, _shared.Replica.Applier.Auth.Revision)
            : null;
    }
}
