namespace Kapell.Node.Images;

/// <summary>A refused request, with its HTTP status and its error code of the OCI distribution specification.</summary>
internal sealed class RegistryException(int status, string code, string message) : Exception(message)
{
    public int Status => status;

    public string Code => code;
}
