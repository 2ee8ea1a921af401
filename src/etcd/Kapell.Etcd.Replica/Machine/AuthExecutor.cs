using System.Globalization;
using Kapell.Base;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Rpc.Calls;
using Kapell.Mvcc.Auth;

namespace Kapell.Etcd.Replica.Machine;

/// <summary>Applies the log's auth commands: changes of users and roles, and token grants.</summary>
/// <remarks>etcd: server/auth/store.go, server/etcdserver/apply/backend.go</remarks>
internal sealed class AuthExecutor(AuthTable table, SimpleTokens tokens)
{
    /// <summary>Applies the request and writes the response after its header; null if it is not an auth request.</summary>
    public AuthRefusal? Apply(in Command command, ulong entry, long now, ReplyWriter? writer) => command.Request switch
    {
        AuthEnableRequest => table.Enable(),
        AuthDisableRequest => Disable(),
        AuthUserAddRequest add => AddUser(add),
        AuthUserDeleteRequest delete => WithoutTokens(delete.Name, table.DeleteUser(delete.Name)),
        AuthUserChangePasswordRequest change => WithoutTokens(change.Name, ChangePassword(change)),
        AuthUserGrantRoleRequest grant => table.GrantRole(grant.User, grant.Role),
        AuthUserRevokeRoleRequest revoke => table.RevokeRole(revoke.Name, revoke.Role),
        AuthRoleAddRequest add => table.AddRole(add.Name),
        AuthRoleDeleteRequest delete => table.DeleteRole(delete.Role),
        AuthRoleGrantPermissionRequest { Perm: null } => AuthRefusal.PermissionNotGiven,
        AuthRoleGrantPermissionRequest grant => table.GrantPermission(grant.Name, AuthRecordsCodec.ToPermission(grant.Perm),
            replacesOnlyFirst: command.Etcd is not null, takesInvalidRange: command.Etcd is { GrantsInvalidRanges: true }),
        AuthRoleRevokePermissionRequest revoke => table.RevokePermission(revoke.Role, revoke.Key.ToByteArray(),
            revoke.RangeEnd.ToByteArray()),
        TokenGrant grant => GrantToken(grant, command.Etcd is { NumbersTokensByPreviousEntry: true } ? entry - 1 : entry, now, writer),
        _ => null,
    };

    private AuthRefusal Disable()
    {
        tokens.Clear();
        return table.Disable();
    }

    private AuthRefusal AddUser(AuthUserAddRequest request) => TryHash(request.HashedPassword, out byte[] hash)
        ? table.AddUser(request.Name, hash, request.Options?.NoPassword ?? false)
        : AuthRefusal.BadPasswordHash;

    private AuthRefusal ChangePassword(AuthUserChangePasswordRequest request) => TryHash(request.HashedPassword, out byte[] hash)
        ? table.ChangePassword(request.Name, hash)
        : AuthRefusal.BadPasswordHash;

    private AuthRefusal WithoutTokens(string user, AuthRefusal refusal)
    {
        if (refusal == AuthRefusal.None)
        {
            tokens.Forget(user);
        }

        return refusal;
    }

    private AuthRefusal GrantToken(TokenGrant grant, ulong entry, long now, ReplyWriter? writer)
    {
        if (!table.Enabled)
        {
            return AuthRefusal.NotEnabled;
        }

        if (table.FindUser(grant.User) is not { NoPassword: false })
        {
            return AuthRefusal.Failed;
        }

        string token = string.Create(CultureInfo.InvariantCulture, $"{grant.Prefix}.{entry}");
        tokens.Grant(token, grant.User, now);
        writer?.Text(2, token);
        return AuthRefusal.None;
    }

    // The password hash is Base64, from the member that received the request or from a client that hashes passwords itself.
    private static bool TryHash(string text, out byte[] hash)
    {
        hash = new byte[text.Length];
        bool good = GoBase64.TryDecode(text, hash, out int bytes);
        hash = hash[..bytes];
        return good;
    }
}
