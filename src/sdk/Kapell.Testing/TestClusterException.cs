namespace Kapell.Testing;

/// <summary>A test's cluster or store did not start, has ended, or refused an object. The message has the reason.</summary>
public sealed class TestClusterException : Exception
{
    internal TestClusterException(string message, Exception? inner)
        : base(message, inner)
    {
    }
}
