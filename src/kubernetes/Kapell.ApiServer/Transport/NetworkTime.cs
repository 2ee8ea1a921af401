namespace Kapell.ApiServer.Transport;

/// <summary>The clock of connections. A test that advances the server's clock must not make a peer look dead.</summary>
internal static class NetworkTime
{
#pragma warning disable RS0030 // As in Kestrel and the gRPC library, which time their connections by the system's clock.
    public static TimeProvider Real => TimeProvider.System;
#pragma warning restore RS0030
}
