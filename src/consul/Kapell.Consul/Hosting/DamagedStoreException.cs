namespace Kapell.Consul.Hosting;

/// <summary>A server's store is damaged.</summary>
internal sealed class DamagedStoreException(string message) : IOException(message);
