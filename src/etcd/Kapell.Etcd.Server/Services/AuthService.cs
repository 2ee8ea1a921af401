using System.Security.Cryptography;
using Google.Protobuf;
using Grpc.Core;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Replica.Host;
using Kapell.Etcd.Replica.Machine;
using Kapell.Etcd.Rpc;
using Kapell.Etcd.Server.Authentication;
using Kapell.Mvcc.Auth;

namespace Kapell.Etcd.Server.Services;

/// <summary>
/// The Auth gRPC service. Changes go through the Raft log and are authorized when applied; queries are read locally after a read barrier,
/// under the same rules.
/// </summary>
/// <remarks>etcd: server/etcdserver/v3_server.go, server/etcdserver/apply/auth.go</remarks>
public sealed class AuthService(ReplicaClient replica, SharedStore shared, Proposer proposer, Authenticator authenticator) : Auth.AuthBase
{
    private const int TokenPrefixLength = 16;
    private const string TokenLetters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";

    private AuthTable Table => shared.Replica.Applier.Auth;

    /// <inheritdoc/>
    public override async Task<AuthStatusResponse> AuthStatus(AuthStatusRequest request, ServerCallContext context) => await ReadAsync(
        context, _ => new AuthStatusResponse { Header = Header(), Enabled = Table.Enabled, AuthRevision = Table.Revision });

    /// <inheritdoc/>
    public override Task<AuthEnableResponse> AuthEnable(AuthEnableRequest request, ServerCallContext context) =>
        ChangeAsync(CommandKind.AuthEnable, request, AuthEnableResponse.Parser, context);

    /// <inheritdoc/>
    public override Task<AuthDisableResponse> AuthDisable(AuthDisableRequest request, ServerCallContext context) =>
        ChangeAsync(CommandKind.AuthDisable, request, AuthDisableResponse.Parser, context);

    /// <summary>Verifies a password and issues a token. The password is checked on this member and never enters the Raft log.</summary>
    /// <remarks>etcd: server/etcdserver/v3_server.go Authenticate</remarks>
    public override async Task<AuthenticateResponse> Authenticate(AuthenticateRequest request, ServerCallContext context)
    {
        EtcdError.ThrowIfAny(await replica.ReadBarrierAsync(context.CancellationToken));
        while (true)
        {
            (EtcdError? error, byte[] hash, ulong revision) = shared.Reading(() => FindPassword(request.Name));
            EtcdError.ThrowIfAny(error);
            if (!await Passwords.MatchesAsync(request.Password, hash, context.CancellationToken))
            {
                throw EtcdError.AuthFailed.ToException();
            }

            AuthenticateResponse response = await GiveTokenAsync(request.Name, revision, context);
            if (shared.Reading(() => Table.Revision) == revision)
            {
                return response;
            }

            // The auth store changed in the meantime, possibly this password, so verify again.
        }
    }

    /// <inheritdoc/>
    public override async Task<AuthUserAddResponse> UserAdd(AuthUserAddRequest request, ServerCallContext context)
    {
        AuthUserAddRequest hashed = request.Clone();
        hashed.Password = "";
        hashed.HashedPassword = request.Options?.NoPassword == true
            ? ""
            : await Passwords.HashAsync(request.Password, authenticator.Settings.BcryptCost, context.CancellationToken);
        return await ChangeAsync(CommandKind.UserAdd, hashed, AuthUserAddResponse.Parser, context);
    }

    /// <inheritdoc/>
    public override async Task<AuthUserGetResponse> UserGet(AuthUserGetRequest request, ServerCallContext context) => await ReadAsync(
        context,
        caller =>
        {
            EtcdError? refusal = AuthErrors.Of(Table.JudgeAdministrator(caller));
            EtcdError.ThrowIfAny((caller.Name ?? "") == request.Name ? null : refusal);
            AuthUser user = Table.FindUser(request.Name) ?? throw EtcdError.UserNotFound.ToException();
            AuthUserGetResponse response = new() { Header = Header() };
            response.Roles.AddRange(user.Roles);
            return response;
        });

    /// <inheritdoc/>
    public override async Task<AuthUserListResponse> UserList(AuthUserListRequest request, ServerCallContext context) => await ReadAsync(
        context,
        caller =>
        {
            EtcdError.ThrowIfAny(AuthErrors.Of(Table.JudgeAdministrator(caller)));
            AuthUserListResponse response = new() { Header = Header() };
            response.Users.AddRange(Table.Users.Select(static u => u.Name));
            return response;
        });

    /// <inheritdoc/>
    public override Task<AuthUserDeleteResponse> UserDelete(AuthUserDeleteRequest request, ServerCallContext context) =>
        ChangeAsync(CommandKind.UserDelete, request, AuthUserDeleteResponse.Parser, context);

    /// <inheritdoc/>
    public override async Task<AuthUserChangePasswordResponse> UserChangePassword(
        AuthUserChangePasswordRequest request, ServerCallContext context)
    {
        AuthUserChangePasswordRequest hashed = request.Clone();
        if (request.Password.Length > 0)
        {
            hashed.HashedPassword = await Passwords.HashAsync(request.Password, authenticator.Settings.BcryptCost,
                context.CancellationToken);
            hashed.Password = "";
        }

        return await ChangeAsync(CommandKind.UserChangePassword, hashed, AuthUserChangePasswordResponse.Parser, context);
    }

    /// <inheritdoc/>
    public override Task<AuthUserGrantRoleResponse> UserGrantRole(AuthUserGrantRoleRequest request, ServerCallContext context) =>
        ChangeAsync(CommandKind.UserGrantRole, request, AuthUserGrantRoleResponse.Parser, context);

    /// <inheritdoc/>
    public override Task<AuthUserRevokeRoleResponse> UserRevokeRole(AuthUserRevokeRoleRequest request, ServerCallContext context) =>
        ChangeAsync(CommandKind.UserRevokeRole, request, AuthUserRevokeRoleResponse.Parser, context);

    /// <inheritdoc/>
    public override Task<AuthRoleAddResponse> RoleAdd(AuthRoleAddRequest request, ServerCallContext context) =>
        ChangeAsync(CommandKind.RoleAdd, request, AuthRoleAddResponse.Parser, context);

    /// <inheritdoc/>
    public override async Task<AuthRoleGetResponse> RoleGet(AuthRoleGetRequest request, ServerCallContext context) => await ReadAsync(
        context,
        caller =>
        {
            bool own = caller.Name is not null && Table.FindUser(caller.Name)?.HasRole(request.Role) == true;
            EtcdError? refusal = AuthErrors.Of(Table.JudgeAdministrator(caller));
            EtcdError.ThrowIfAny(own ? null : refusal);
            AuthRole role = Table.FindRole(request.Role) ?? throw EtcdError.RoleNotFound.ToException();
            AuthRoleGetResponse response = new() { Header = Header() };
            response.Perm.AddRange(role.Name == AuthTable.Root
                ? [new Permission { PermType = Permission.Types.Type.Readwrite, RangeEnd = ByteString.CopyFrom(0) }]
                : role.Permissions.Select(AuthRecordsCodec.ToMessage));
            return response;
        });

    /// <inheritdoc/>
    public override async Task<AuthRoleListResponse> RoleList(AuthRoleListRequest request, ServerCallContext context) => await ReadAsync(
        context,
        caller =>
        {
            EtcdError.ThrowIfAny(AuthErrors.Of(Table.JudgeAdministrator(caller)));
            AuthRoleListResponse response = new() { Header = Header() };
            response.Roles.AddRange(Table.Roles.Select(static r => r.Name));
            return response;
        });

    /// <inheritdoc/>
    public override Task<AuthRoleDeleteResponse> RoleDelete(AuthRoleDeleteRequest request, ServerCallContext context) =>
        ChangeAsync(CommandKind.RoleDelete, request, AuthRoleDeleteResponse.Parser, context);

    /// <inheritdoc/>
    public override Task<AuthRoleGrantPermissionResponse> RoleGrantPermission(
        AuthRoleGrantPermissionRequest request, ServerCallContext context) =>
        ChangeAsync(CommandKind.RoleGrantPermission, request, AuthRoleGrantPermissionResponse.Parser, context);

    /// <inheritdoc/>
    public override Task<AuthRoleRevokePermissionResponse> RoleRevokePermission(
        AuthRoleRevokePermissionRequest request, ServerCallContext context) =>
        ChangeAsync(CommandKind.RoleRevokePermission, request, AuthRoleRevokePermissionResponse.Parser, context);

    private (EtcdError? Error, byte[] Hash, ulong Revision) FindPassword(string name)
    {
        AuthUser? user = Table.FindUser(name);
        EtcdError? error = !Table.Enabled ? EtcdError.AuthNotEnabled
            : user is null ? EtcdError.AuthFailed
            : user.NoPassword ? EtcdError.NoPasswordUser
            : null;
        return (error, user?.PasswordHash ?? [], Table.Revision);
    }

    private async Task<AuthenticateResponse> GiveTokenAsync(string user, ulong revision, ServerCallContext context)
    {
        switch (authenticator.Settings.Tokens)
        {
            case TokenKind.Simple:
                // A simple token goes through the log, so that every member accepts it.
                TokenGrant grant = new() { User = user, Prefix = RandomNumberGenerator.GetString(TokenLetters, TokenPrefixLength) };
                return await ProposeAsync(CommandKind.TokenGrant, grant, AuthenticateResponse.Parser, default, context);
            case TokenKind.Jwt:
                string token = authenticator.Settings.Jwt!.Sign(user, revision, shared.Time.GetUtcNow())
                    ?? throw EtcdError.VerifyOnly.ToException();
                return new AuthenticateResponse { Header = shared.Reading(Header), Token = token };
            default:
                throw EtcdError.AuthFailed.ToException();
        }
    }

    private async Task<T> ReadAsync<T>(ServerCallContext context, Func<Caller, T> read)
    {
        Caller caller = await authenticator.IdentifyAsync(context);
        EtcdError.ThrowIfAny(await replica.ReadBarrierAsync(context.CancellationToken));
        return shared.Reading(() => read(caller));
    }

    private async Task<T> ChangeAsync<T>(CommandKind kind, IMessage request, MessageParser<T> parser, ServerCallContext context)
        where T : IMessage<T> => await ProposeAsync(kind, request, parser, await authenticator.IdentifyAsync(context), context);

    private async Task<T> ProposeAsync<T>(CommandKind kind, IMessage request, MessageParser<T> parser, Caller caller,
        ServerCallContext context)
        where T : IMessage<T> => parser.ParseFrom((await proposer.ProposeAsync(kind, request, caller, context.CancellationToken)).Span);

    private ResponseHeader Header() => shared.Header.ToMessage(shared.Store.Revision);
}
