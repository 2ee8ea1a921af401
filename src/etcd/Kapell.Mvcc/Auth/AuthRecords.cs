namespace Kapell.Mvcc.Auth;

/// <summary>The access that a permission grants. The numbers are those of etcd's protocol.</summary>
public enum AccessKind
{
    /// <summary>Permits reading and watching the keys.</summary>
    Read = 0,

    /// <summary>Permits putting and deleting the keys.</summary>
    Write = 1,

    /// <summary>Permits both reading and writing.</summary>
    ReadWrite = 2,
}

/// <summary>A permission on one key, or on a range of keys in the notation of <see cref="KeyRange"/>.</summary>
public sealed record AuthPermission(AccessKind Kind, byte[] Key, byte[] End);

/// <summary>A role: a named list of permissions, sorted by key.</summary>
public sealed record AuthRole(string Name, IReadOnlyList<AuthPermission> Permissions);

/// <summary>A user and the sorted names of its roles.</summary>
/// <param name="PasswordHash">The bcrypt hash as text; if empty, no password matches.</param>
/// <param name="NoPassword">True if the user can authenticate only with a client certificate.</param>
public sealed record AuthUser(string Name, byte[] PasswordHash, bool NoPassword, IReadOnlyList<string> Roles)
{
    /// <summary>True if the user has been granted the role.</summary>
    public bool HasRole(string role) => Roles.Contains(role, StringComparer.Ordinal);
}

/// <summary>The authenticated user of a request, and the auth revision at which it was authenticated. The default is anonymous.</summary>
public readonly record struct Caller(string? Name, ulong Revision)
{
    /// <summary>True if the request is anonymous.</summary>
    public bool IsNobody => string.IsNullOrEmpty(Name);
}

/// <summary>The reason why an auth operation or an access was refused.</summary>
/// <remarks>etcd: server/auth/store.go</remarks>
public enum AuthRefusal
{
    /// <summary>The operation is allowed or has succeeded.</summary>
    None,

    /// <summary>Authentication cannot be enabled without the user root.</summary>
    RootUserNotExist,

    /// <summary>Authentication cannot be enabled unless the user root has the role root.</summary>
    RootRoleNotExist,

    /// <summary>A user with this name already exists.</summary>
    UserExists,

    /// <summary>The user name is empty, or the request is anonymous.</summary>
    UserEmpty,

    /// <summary>No user has this name.</summary>
    UserNotFound,

    /// <summary>A role with this name already exists.</summary>
    RoleExists,

    /// <summary>No role has this name.</summary>
    RoleNotFound,

    /// <summary>The role name is empty.</summary>
    RoleEmpty,

    /// <summary>The request to grant a permission contains none.</summary>
    PermissionNotGiven,

    /// <summary>Authentication failed: the user or the password is invalid.</summary>
    Failed,

    /// <summary>The user lacks the required permission.</summary>
    PermissionDenied,

    /// <summary>The role to revoke is not granted to the user.</summary>
    RoleNotGranted,

    /// <summary>The permission to revoke is not granted to the role.</summary>
    PermissionNotGranted,

    /// <summary>Authentication is not enabled.</summary>
    NotEnabled,

    /// <summary>The caller was authenticated at an older auth revision and must authenticate again.</summary>
    OldRevision,

    /// <summary>The change would remove root's access while authentication is enabled, or its key range is invalid.</summary>
    InvalidManagement,

    /// <summary>The password hash is not valid Base64.</summary>
    BadPasswordHash,
}
