using System.Net;
using Kapell.Hosting.Decisions;
using Kapell.Machinery;

namespace Kapell.Hosting;

/// <summary>A cluster as a router sees it.</summary>
/// <param name="DnsNames">The names of its API server, also those in former domains.</param>
/// <param name="HasEnded">True if it is deleted, and its pods are gone.</param>
internal sealed record RoutedCluster(Tenant Tenant, IReadOnlyList<string> DnsNames, bool IsExposed, bool HasEnded);

/// <summary>The clusters that a router serves: the manager's caches, or a copy of them in a traffic process.</summary>
internal interface IRouterDirectory
{
    Allotments Allotments { get; }

    RoutedCluster? Route(ObjectKey cluster);

    /// <inheritdoc cref="HostingSettings.Reach"/>
    IPEndPoint Reach(IPAddress pod, int port);

    /// <summary>Reports that the cluster's pod takes no connection.</summary>
    void NoteRefusal(Tenant tenant);

    /// <param name="fault">The reason why an allotted port cannot be opened; null once it is open.</param>
    void NotePort(int port, string? fault);
}
