namespace Kapell.Traffic.Steps;

/// <summary>A route, or one of its requests, needs more than its limit. The message is for the one who is refused.</summary>
internal sealed class RouteLimitException(string message) : Exception(message);
