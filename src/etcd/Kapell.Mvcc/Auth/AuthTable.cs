using System.Collections.Concurrent;

namespace Kapell.Mvcc.Auth;

/// <summary>
/// The users, roles and permissions of etcd's authentication. They change only as log entries are applied, identically on every member.
/// Each change increments <see cref="Revision"/>, which invalidates callers authenticated earlier. Concurrent reads are safe while nothing
/// is changed.
/// </summary>
/// <remarks>etcd: server/auth/store.go</remarks>
public sealed class AuthTable
{
    /// <summary>The name of the administrator user, and of the role that has all permissions.</summary>
    public const string Root = "root";

    private readonly SortedDictionary<string, AuthUser> _users = new(StringComparer.Ordinal);
    private readonly SortedDictionary<string, AuthRole> _roles = new(StringComparer.Ordinal);
    private readonly ConcurrentDictionary<string, (KeySet Reads, KeySet Writes)> _rights = new(StringComparer.Ordinal);
    private volatile bool _enabled;

    /// <summary>True if authentication is enabled.</summary>
    public bool Enabled => _enabled;

    /// <summary>The auth revision: starts at 1 and grows with each change of users, roles or permissions.</summary>
    public ulong Revision { get; private set; } = 1;

    /// <summary>All users, sorted by name.</summary>
    public IReadOnlyCollection<AuthUser> Users => _users.Values;

    /// <summary>All roles, sorted by name.</summary>
    public IReadOnlyCollection<AuthRole> Roles => _roles.Values;

    /// <summary>The user with this name, or null.</summary>
    public AuthUser? FindUser(string name) => _users.GetValueOrDefault(name);

    /// <summary>The role with this name, or null.</summary>
    public AuthRole? FindRole(string name) => _roles.GetValueOrDefault(name);

    /// <summary>Replaces all state, for example with that of a checkpoint.</summary>
    public void Load(bool enabled, ulong revision, IEnumerable<AuthUser> users, IEnumerable<AuthRole> roles)
    {
        _users.Clear();
        _roles.Clear();
        _rights.Clear();
        foreach (AuthUser user in users)
        {
            _users[user.Name] = user;
        }

        foreach (AuthRole role in roles)
        {
            _roles[role.Name] = role;
        }

        Revision = Math.Max(1, revision);
        _enabled = enabled;
    }

    /// <summary>Enables authentication, which requires the user root with the role root.</summary>
    public AuthRefusal Enable()
    {
        if (!_enabled)
        {
            AuthUser? root = FindUser(Root);
            if (root is null || !root.HasRole(Root))
            {
                return root is null ? AuthRefusal.RootUserNotExist : AuthRefusal.RootRoleNotExist;
            }

            // As in etcd, enabling authentication does not increment the auth revision.
            _rights.Clear();
            _enabled = true;
        }

        return AuthRefusal.None;
    }

    /// <summary>Disables authentication; users and roles are kept.</summary>
    public AuthRefusal Disable()
    {
        if (_enabled)
        {
            _enabled = false;
            Changed();
        }

        return AuthRefusal.None;
    }

    /// <summary>Adds a user without roles.</summary>
    public AuthRefusal AddUser(string name, byte[] passwordHash, bool noPassword)
    {
        if (name.Length == 0 || _users.ContainsKey(name))
        {
            return name.Length == 0 ? AuthRefusal.UserEmpty : AuthRefusal.UserExists;
        }

        return Set(new AuthUser(name, noPassword ? [] : passwordHash, noPassword, []));
    }

    /// <summary>Deletes a user; refused for root while authentication is enabled.</summary>
    public AuthRefusal DeleteUser(string name)
    {
        if (_enabled && name == Root)
        {
            return AuthRefusal.InvalidManagement;
        }

        if (!_users.Remove(name))
        {
            return AuthRefusal.UserNotFound;
        }

        return Changed();
    }

    /// <summary>Replaces a user's password hash. A user created without a password stays without one.</summary>
    public AuthRefusal ChangePassword(string name, byte[] passwordHash) => FindUser(name) is { } user
        ? Set(user with { PasswordHash = user.NoPassword ? [] : passwordHash })
        : AuthRefusal.UserNotFound;

    /// <summary>Grants a role to a user; does nothing if the user already has it.</summary>
    public AuthRefusal GrantRole(string name, string role)
    {
        if (FindUser(name) is not { } user)
        {
            return AuthRefusal.UserNotFound;
        }

        // The role root is built in and need not be created first.
        if (role != Root && !_roles.ContainsKey(role))
        {
            return AuthRefusal.RoleNotFound;
        }

        return user.HasRole(role) ? AuthRefusal.None
            : Set(user with { Roles = [.. user.Roles.Append(role).Order(StringComparer.Ordinal)] });
    }

    /// <summary>Revokes a role from a user. The user root cannot lose the role root while authentication is enabled.</summary>
    public AuthRefusal RevokeRole(string name, string role)
    {
        if (_enabled && name == Root && role == Root)
        {
            return AuthRefusal.InvalidManagement;
        }

        if (FindUser(name) is not { } user)
        {
            return AuthRefusal.UserNotFound;
        }

        return user.HasRole(role) ? Set(Without(user, role)) : AuthRefusal.RoleNotGranted;
    }

    /// <summary>Adds a role without permissions.</summary>
    public AuthRefusal AddRole(string name)
    {
        if (name.Length == 0 || _roles.ContainsKey(name))
        {
            return name.Length == 0 ? AuthRefusal.RoleEmpty : AuthRefusal.RoleExists;
        }

        return Set(new AuthRole(name, []));
    }

    /// <summary>Deletes a role and revokes it from all users; refused for root while authentication is enabled.</summary>
    public AuthRefusal DeleteRole(string name)
    {
        if (_enabled && name == Root)
        {
            return AuthRefusal.InvalidManagement;
        }

        if (!_roles.Remove(name))
        {
            return AuthRefusal.RoleNotFound;
        }

        foreach (AuthUser user in _users.Values.Where(u => u.HasRole(name)).ToArray())
        {
            _users[user.Name] = Without(user, name);
        }

        return Changed();
    }

    /// <summary>Adds a permission to a role, replacing any permission on the same range.</summary>
    public AuthRefusal GrantPermission(string name, AuthPermission permission) =>
        GrantPermission(name, permission, replacesOnlyFirst: false, takesInvalidRange: false);

    /// <param name="replacesOnlyFirst">As in etcd, only the first permission with that key is replaced; otherwise both are kept.</param>
    internal AuthRefusal GrantPermission(string name, AuthPermission permission, bool replacesOnlyFirst, bool takesInvalidRange)
    {
        bool valid = permission.Key.Length > 0
            && (permission.End.Length == 0 || KeyRange.IsUnbounded(permission.End)
                || permission.Key.AsSpan().SequenceCompareTo(permission.End) < 0);
        if (!valid && !takesInvalidRange)
        {
            return AuthRefusal.InvalidManagement;
        }

        if (FindRole(name) is not { } role)
        {
            return AuthRefusal.RoleNotFound;
        }

        List<AuthPermission> all = [.. role.Permissions];
        int same = all.FindIndex(p => IsOn(p, permission.Key, permission.End));
        int first = all.FindIndex(p => p.Key.AsSpan().SequenceEqual(permission.Key));
        if (same >= 0 && (same == first || !replacesOnlyFirst))
        {
            all[same] = permission;
        }
        else
        {
            int after = all.FindIndex(p => p.Key.AsSpan().SequenceCompareTo(permission.Key) > 0);
            all.Insert(after < 0 ? all.Count : after, permission);
        }

        return Set(role with { Permissions = all });
    }

    /// <summary>Removes a role's permission on exactly this key range.</summary>
    public AuthRefusal RevokePermission(string name, byte[] key, byte[] end)
    {
        if (FindRole(name) is not { } role)
        {
            return AuthRefusal.RoleNotFound;
        }

        AuthPermission[] left = [.. role.Permissions.Where(p => !IsOn(p, key, end))];
        return left.Length == role.Permissions.Count ? AuthRefusal.PermissionNotGranted : Set(role with { Permissions = left });
    }

    /// <summary>Checks that the caller may read every key of the range. Always allowed while authentication is disabled.</summary>
    public AuthRefusal JudgeRead(in Caller caller, ReadOnlySpan<byte> key, ReadOnlySpan<byte> end) =>
        Judge(caller, key, end, writes: false);

    /// <summary>Checks that the caller may write every key of the range. Always allowed while authentication is disabled.</summary>
    public AuthRefusal JudgeWrite(in Caller caller, ReadOnlySpan<byte> key, ReadOnlySpan<byte> end) =>
        Judge(caller, key, end, writes: true);

    /// <summary>
    /// Checks that the caller has the role root, regardless of its auth revision. Always allowed while authentication is disabled.
    /// </summary>
    /// <remarks>etcd: server/auth/store.go IsAdminPermitted</remarks>
    public AuthRefusal JudgeAdministrator(in Caller caller)
    {
        if (!_enabled)
        {
            return AuthRefusal.None;
        }

        if (caller.IsNobody)
        {
            return AuthRefusal.UserEmpty;
        }

        return FindUser(caller.Name!) is not { } user ? AuthRefusal.UserNotFound
            : user.HasRole(Root) ? AuthRefusal.None
            : AuthRefusal.PermissionDenied;
    }

    private static bool IsOn(AuthPermission permission, byte[] key, byte[] end) =>
        permission.Key.AsSpan().SequenceEqual(key) && permission.End.AsSpan().SequenceEqual(end);

    private static AuthUser Without(AuthUser user, string role) => user with { Roles = [.. user.Roles.Where(r => r != role)] };

    private AuthRefusal Judge(in Caller caller, ReadOnlySpan<byte> key, ReadOnlySpan<byte> end, bool writes)
    {
        if (!_enabled)
        {
            return AuthRefusal.None;
        }

        if (caller.Revision == 0)
        {
            return AuthRefusal.UserEmpty;
        }

        if (caller.Revision < Revision)
        {
            return AuthRefusal.OldRevision;
        }

        if (caller.Name is null || FindUser(caller.Name) is not { } user)
        {
            return AuthRefusal.PermissionDenied;
        }

        if (user.HasRole(Root))
        {
            return AuthRefusal.None;
        }

        (KeySet reads, KeySet writesOf) = _rights.GetOrAdd(user.Name, static (_, state) => state.Table.RightsOf(state.User),
            (Table: this, User: user));
        return (writes ? writesOf : reads).Contains(key, end) ? AuthRefusal.None : AuthRefusal.PermissionDenied;
    }

    private (KeySet Reads, KeySet Writes) RightsOf(AuthUser user)
    {
        // Older releases of etcd store a permission with an empty key, and it covers nothing there.
        AuthPermission[] all =
            [.. user.Roles.Select(FindRole).OfType<AuthRole>().SelectMany(static r => r.Permissions).Where(static p => p.Key.Length > 0)];
        return (
            new KeySet(all.Where(static p => p.Kind is AccessKind.Read or AccessKind.ReadWrite).Select(static p => (p.Key, p.End))),
            new KeySet(all.Where(static p => p.Kind is AccessKind.Write or AccessKind.ReadWrite).Select(static p => (p.Key, p.End))));
    }

    private AuthRefusal Set(AuthUser user)
    {
        _users[user.Name] = user;
        return Changed();
    }

    private AuthRefusal Set(AuthRole role)
    {
        _roles[role.Name] = role;
        return Changed();
    }

    private AuthRefusal Changed()
    {
        Revision++;
        _rights.Clear();
        return AuthRefusal.None;
    }
}
