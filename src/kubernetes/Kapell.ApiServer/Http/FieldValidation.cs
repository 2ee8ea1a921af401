namespace Kapell.ApiServer.Http;

/// <summary>The fieldValidation parameter: how unknown and duplicate fields in a body are handled.</summary>
internal enum FieldValidation
{
    Ignore,
    Warn,
    Strict,
}
