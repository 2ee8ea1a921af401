namespace Kapell.Cel;

/// <summary>A host object whose methods an expression may call, such as Kubernetes' <c>authorizer</c>.</summary>
public interface ICelReceiver
{
    /// <summary>Calls a member function with already evaluated arguments and returns its CEL value.</summary>
    /// <exception cref="CelException">No function matches the name and arguments.</exception>
    object? Call(string function, IReadOnlyList<object?> arguments);
}
