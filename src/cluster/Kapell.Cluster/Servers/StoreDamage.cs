using Kapell.Base;
using Kapell.Cluster.DataFolder;
using Kapell.Etcd.Server.Services;
using StatusResponse = Kapell.Etcd.Protocol.StatusResponse;

namespace Kapell.Cluster.Servers;

/// <summary>Explains damage that the store has not repaired by itself.</summary>
internal static class StoreDamage
{
    private const string RestoreAll = "kapell down, on each server; then kapell restore --at now, on one";

    /// <exception cref="UpException">The store is damaged, or refuses writes because its members differ.</exception>
    public static void ThrowIfAny(StatusResponse status)
    {
        if (status.Errors.Any(static e => e.Contains("alarm:CORRUPT", StringComparison.Ordinal)))
        {
            throw new UpException($"the servers' stores differ, so they refuse writes: {string.Join("; ", status.Errors)}", RestoreAll);
        }

        if (Find(status, MaintenanceService.LostKeyPrefix) is { } key)
        {
            throw Lost(StoreKey.Parse(key));
        }

        if (Find(status, MaintenanceService.DamagedFilePrefix) is { } file)
        {
            throw new UpException($"{file} is damaged (see dmesg). Keep this server running: it replaces the file if the disk has room",
                "kapell logs etcd");
        }
    }

    private static string? Find(StatusResponse status, string prefix) =>
        status.Errors.FirstOrDefault(e => e.StartsWith(prefix, StringComparison.Ordinal))?[prefix.Length..];

    private static UpException Lost(StoreKey key)
    {
        string why = $"{key} is damaged on this server's disk (see dmesg), and no other running server has it";
        if (key.Kind is null)
        {
            return new UpException(why, RestoreAll);
        }

        string delete = $"kubectl delete {ShellText.Quote(key.Kind)} {ShellText.Quote(key.Name)}";
        if (key.Namespace is null)
        {
            return new UpException($"{why}. Start any server that is down, or delete the object and create it again", delete);
        }

        string restore = $"kapell restore --only {key} --at TIME";
        if (key.Kind is "persistentvolumeclaims" or "statefulsets" || key.Kind.Contains('.'))
        {
            return new UpException($"{why}. Deleting it may delete an application's files. Start any server that is down, or use a backup",
                restore);
        }

        return new UpException($"{why}. Start any server that is down, or take the object from a backup with {restore}, or delete it",
            $"{delete} -n {ShellText.Quote(key.Namespace)}");
    }
}
