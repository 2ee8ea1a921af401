namespace Kapell.Transport.Names;

/// <summary>Thrown for a malformed or unsupported DNS message.</summary>
internal sealed class DnsFormatException(string message) : Exception(message);
