namespace Kapell.Etcd.Replica.Machine;

/// <summary>
/// The release of etcd 3 from whose log a command comes. Each member authorizes a command as it applies it, so a member that shares a log
/// with etcd must follow that release's rules, including those that later releases have corrected. One is left out: etcd checks
/// no permission between an alarm and its next restart, and its log does not show a restart.
/// </summary>
/// <remarks>etcd: server/auth/store.go and server/etcdserver/apply_auth.go, at each tag of 3.4 and 3.5</remarks>
internal readonly record struct EtcdRelease(byte Minor, byte Patch)
{
    /// <summary>The rules of the newest releases, for a log whose release is unknown.</summary>
    public static EtcdRelease Newest => new(byte.MaxValue, byte.MaxValue);

    /// <summary>True if a permission may have an empty key, or an end before its key.</summary>
    public bool GrantsInvalidRanges => IsBefore(patchOf34: 25, patchOf35: 8);

    /// <summary>True if root also needs a current auth revision for a lease with keys.</summary>
    public bool ChecksLeasesOfRoot => IsBefore(patchOf34: 27, patchOf35: 10);

    /// <summary>True if a nested transaction needs no permission.</summary>
    public bool SkipsNestedTransactions => IsBefore(patchOf34: 42, patchOf35: 28);

    /// <summary>True if a put in a transaction needs no permission for its lease or its previous value.</summary>
    public bool ChecksOnlyKeysOfPuts => IsBefore(patchOf34: 44, patchOf35: 30);

    /// <summary>True if a change to an empty password lets the user log in with it. Since 3.5 it locks the user out.</summary>
    public bool AcceptsEmptyPasswords => Minor < 5;

    /// <summary>True if a simple token ends with the index before that of its entry.</summary>
    public bool NumbersTokensByPreviousEntry => Minor == 5 && Patch >= 3;

    /// <exception cref="InvalidDataException">The version does not have the form 3.MINOR.PATCH.</exception>
    public static EtcdRelease Parse(string? version)
    {
        if (version?.Split('.', '-', '+') is ["3", var second, var third, ..]
            && byte.TryParse(second, out byte minor) && byte.TryParse(third, out byte patch))
        {
            return new EtcdRelease(minor, patch);
        }

        throw new InvalidDataException($"the peer's version \"{version}\" is no release of etcd 3");
    }

    private bool IsBefore(int patchOf34, int patchOf35) => Minor switch
    {
        4 => Patch < patchOf34,
        5 => Patch < patchOf35,
        _ => Minor < 4,
    };
}
